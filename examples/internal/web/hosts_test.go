package web

import (
	"net/http"
	"testing"
)

func TestAllowsHost(t *testing.T) {
	names := []string{"App.example.", "proxy.example:8443"}
	for host, want := range map[string]bool{
		"":                        true,
		"localhost":               true,
		"LocalHost.:8080":         true,
		"10.0.0.1:8080":           true,
		"[::1]":                   true,
		"[fd00::1]:8080":          true,
		"app.example:8080":        true,
		"proxy.example":           true,
		"other.example":           false,
		"sub.app.example":         false,
		"localhost.other.example": false,
		"127.0.0.1.other.example": false,
	} {
		if got := AllowsHost(&http.Request{Host: host}, names); got != want {
			t.Errorf("AllowsHost(%q, %q) = %v, want %v", host, names, got, want)
		}
	}
}
