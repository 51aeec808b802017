package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAddressFlags(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want string // bind, advertise, http, and join
	}{
		{[]string{"-join", "a:1", "-join", "b:2,c:3"}, "127.0.0.1:7946  127.0.0.1:8080 [a:1 b:2 c:3]"},
		{[]string{"-join", "a:1 b:2\nc:3, :4,"}, "127.0.0.1:7946  127.0.0.1:8080 [a:1 b:2 c:3 :4]"},
		{[]string{"-join", "a:1", "-join", " "}, "127.0.0.1:7946  127.0.0.1:8080 [a:1]"},
		{[]string{"-join", "a,::1,[::2],http://b:2/,http://c"}, "127.0.0.1:7946  127.0.0.1:8080 [a:7946 [::1]:7946 [::2]:7946 b:2 c:7946]"},
		{[]string{"-bind", ":9", "-advertise", "a", "-join", "b"}, ":9 a:9 127.0.0.1:8080 [b:9]"},
		{[]string{"-bind", "::1", "-http", "localhost"}, "[::1]:7946  localhost:8080 []"},
		{[]string{"-http", "HTTP://[::1]:9/"}, "127.0.0.1:7946  [::1]:9 []"},
		{[]string{"-http", "https://a", "-tls-cert", "c", "-tls-key", "k"}, "127.0.0.1:7946  a:443 []"},
	} {
		o, err := parseFlags(tt.args)
		if got := fmt.Sprintf("%s %s %s %v", o.bind, o.advertise, o.http, o.join); err != nil || got != tt.want {
			t.Errorf("kv %q: got %q, %v; want %q", tt.args, got, err, tt.want)
		}
	}
}

func TestUnitsAndListsInFlags(t *testing.T) {
	o, err := parseFlags([]string{"-remove-after", "1d", "-join-timeout", "2d", "-leave-timeout", "3d", "-report-interval", "4d",
		"-max-bytes", "100MB", "-key", strings.Repeat("0f", 16) + " plain,", "-allow-host", "A.example.,b:80", "-allow-host", "https://c"})
	const day = 24 * time.Hour
	if err != nil || o.removeAfter != day || o.joinTimeout != 2*day || o.leaveTimeout != 3*day || o.reportInterval != 4*day || o.maxBytes != 1e8 ||
		len(o.keys) != 2 || !slices.Equal(o.hosts, []string{"a.example", "b", "c"}) || len(o.warnings) > 0 {
		t.Errorf("options = %+v, %v", o, err)
	}
}

func TestFlagWarnings(t *testing.T) {
	secret := strings.Repeat("0f", 16)
	type test struct {
		args []string
		want string // part of the only warning; empty for none
	}
	tests := []test{
		{[]string{"-join", "a:1", "-join", "b:1", "-data", "d", "-refill"}, ""},
		{[]string{"-data", "d", "-data", "d"}, ""},
		{[]string{"-data", "d", "--data=e"}, "-data is given more than once"},
		{[]string{"-key", secret, "-key", "plain"}, "-key is given more than once"},
		{[]string{"-max-keys", "1", "-max-keys", "2"}, "-max-keys is given more than once"},
		{[]string{"-data", "d", "-refill", "-refill=false"}, "-refill is given more than once"},
		{[]string{"-data", " "}, "-data has an empty value"},
		{[]string{"-join", "http://a:8080"}, "gossip does not use HTTP"},
		{[]string{"-join", "a", "-bind", ":7947"}, "using 7947"},
	}
	for name := range strings.FieldsSeq("-key -key-file -access -data -join -advertise -restore -tls-cert -tls-key -tls-ca -allow-host") {
		tests = append(tests, test{[]string{name, ""}, name + " has an empty value"})
	}
	for _, tt := range tests {
		o, err := parseFlags(tt.args)
		got := strings.Join(o.warnings, "\n")
		if err != nil || len(o.warnings) != min(len(tt.want), 1) || !strings.Contains(got, tt.want) || strings.Contains(got, secret) {
			t.Errorf("kv %q warns %q, %v; want %q", tt.args, got, err, tt.want)
		}
	}
}

func TestCommandLineForms(t *testing.T) {
	t.Parallel()
	base, _ := serveAPI(t)
	addr := strings.TrimPrefix(base, "http://")
	for _, tt := range []struct {
		args           string
		code           int
		stdout, stderr string // stderr is a substring
	}{
		{"-http ADDR -ttl 1d -timeout 1d put get v", 0, "", ""},
		{"--http=http://ADDR/ get get", 0, "v", ""},
		{"-json -http ADDR delete get", 0, `{"key":"get"}` + "\n", ""},
		{"-http ADDR -- put -k -5", 0, "", ""},
		{"get -http http://ADDR -- -k", 0, "-5", ""},
		{"-http 127.0.0.1:0 get -http ADDR -- -k", 0, "-5", "warning: -http is given more than once"},
		{"-http ADDR -confirm= put k v", 0, "", "warning: -confirm has an empty value"},
		{"-http http://ADDR -tls-ca ca.pem get k", 2, "", "use https"},
		{"-http http://ADDR/v1/kv get k", 2, "", "cannot have a path"},
		{"-http https://ADDR get k", 1, "", "HTTP response to HTTPS client"},
		{"-http ADDR -timeout 5 get k", 2, "", "want a duration with a unit"},
	} {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), strings.Fields(strings.ReplaceAll(tt.args, "ADDR", addr)), &stdout, &stderr)
		if code != tt.code || stdout.String() != tt.stdout || !strings.Contains(stderr.String(), tt.stderr) || tt.stderr == "" && stderr.Len() > 0 {
			t.Errorf("kv %s = %d, %q, %q; want %d, %q, %q", tt.args, code, &stdout, &stderr, tt.code, tt.stdout, tt.stderr)
		}
	}
	if _, ok := commandFirst([]string{"-name", "status", "-refill", "-data", "backup"}); ok {
		t.Error("the value of a flag was taken for a command")
	}
}

// A command sends a TTL in a form that daemons without support for days accept.
func TestTTLForOlderDaemons(t *testing.T) {
	t.Parallel()
	old := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if ttl, err := time.ParseDuration(r.URL.Query().Get("ttl")); err != nil || ttl != 48*time.Hour {
			t.Errorf("ttl = %v, %v; want 48h", ttl, err)
		}
	}))
	defer old.Close()
	var out bytes.Buffer
	if code := run(t.Context(), []string{"put", "-http", old.URL, "-ttl", "2d", "k", "v"}, &out, &out); code != 0 {
		t.Errorf("kv put = %d: %s", code, &out)
	}
}
