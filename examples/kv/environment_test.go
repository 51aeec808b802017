package main

import "testing"

func TestParseToken(t *testing.T) {
	for _, tt := range []struct{ value, want, err string }{
		{"", "", ""},
		{"s3cret", "s3cret", ""},
		{"\ufeff s3cret\r\n", "s3cret", ""},
		{"\xff\xfes3cret\r", "s3cret", ""},
		{`"s3cret"`, "s3cret", ""},
		{"# deploys\n\ns3cret # since May\n", "s3cret", ""},
		{"#s3cret\n", "#s3cret", ""},
		{"s3cret#1", "s3cret#1", ""},
		{"# s3cret", "", "KV_TOKEN: found only a comment"},
		{"s3cret\ns3cret", "", "KV_TOKEN: line 2: found a second token"},
		{"Bearer s3cret", "", "KV_TOKEN: line 1: found a space"},
	} {
		if got, err := parseToken(tt.value); got != tt.want || !errorHas(err, tt.err) || errorHas(err, "s3cret") {
			t.Errorf("parseToken(%q) = %q, %v; want %q, %q", tt.value, got, err, tt.want, tt.err)
		}
	}
}

func TestGetenv(t *testing.T) {
	for _, value := range []string{"my ca.pem", "\ufeffmy ca.pem\r\n", ` "my ca.pem" `} {
		t.Setenv(envCA, value)
		if got := getenv(envCA); got != "my ca.pem" {
			t.Errorf("getenv with %q = %q, want my ca.pem", value, got)
		}
	}
}
