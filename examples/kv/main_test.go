package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// runHere runs the program in this process, and returns its output and exit status.
func runHere(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	code = run(t.Context(), args, &out, &errs)
	return out.String(), errs.String(), code
}

func TestHelp(t *testing.T) {
	var stdout, stderr bytes.Buffer
	if code := run(t.Context(), []string{"-help"}, &stdout, &stderr); code != 0 || stderr.Len() > 0 {
		t.Errorf("kv -help = %d, stderr %q; want 0 and no error", code, stderr.String())
	}
	for _, flag := range []string{"name", "zone", "bind", "http", "join", "join-timeout", "cluster", "key", "key-file", "advertise", "flow", "heartbeat", "remove-after", "dead-margin", "exclude-after", "report-interval", "max-keys", "max-bytes", "log-level", "version"} {
		if !strings.Contains(stdout.String(), "\n  -"+flag+" ") && !strings.Contains(stdout.String(), "\n  -"+flag+"\n") {
			t.Errorf("help does not list -%s", flag)
		}
	}
	for text, want := range map[string]bool{"no access control": false, "examples/kv/API.md": true, "\n  get KEY ": true, "another -http needs -access": true, "subjectAltName must have the host": true} {
		if strings.Contains(stdout.String(), text) != want {
			t.Errorf("help has %q: %t, want %t", text, !want, want)
		}
	}
}

func TestHelpAndVersionCommands(t *testing.T) {
	for command, same := range map[string]string{
		"help": "-help", "help help": "-help", "help -h": "-help", "help join": "join -help", "help version": "version -help", "version": "-version",
		"-json version": "version -json",
	} {
		want, _, _ := runHere(t, strings.Fields(same)...)
		if got, stderr, code := runHere(t, strings.Fields(command)...); code != 0 || got == "" || got != want || stderr != "" {
			t.Errorf("kv %s = %d, %.80q, %q; want the output of kv %s", command, code, got, stderr, same)
		}
	}
	for command, want := range map[string]string{"help lits": "unknown command", "help get put": "at most one", "version 2": "want no arguments"} {
		if stdout, stderr, code := runHere(t, strings.Fields(command)...); code != 2 || stdout != "" || !strings.Contains(stderr, want) {
			t.Errorf("kv %s = %d, %q, %q; want 2 and %q", command, code, stdout, stderr, want)
		}
	}
	var got buildInfo
	if stdout, _, _ := runHere(t, "version", "-json"); json.Unmarshal([]byte(stdout), &got) != nil || got != version() {
		t.Errorf("kv version -json printed %q, want %+v", stdout, version())
	}
}

func TestCommandLineForms(t *testing.T) {
	t.Parallel()
	addr, _ := serveDaemon(t)
	for _, tt := range []struct {
		args           string
		code           int
		stdout, stderr string // stderr is a substring
	}{
		{"-http ADDR -ttl 1d -timeout 1d put get v", 0, "", ""},
		{"--http=http://ADDR/ get get", 0, "v", ""},
		{"-http ADDR -values list", 0, "get v\n", ""},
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
		stdout, stderr, code := runHere(t, strings.Fields(strings.ReplaceAll(tt.args, "ADDR", addr))...)
		if code != tt.code || stdout != tt.stdout || !strings.Contains(stderr, tt.stderr) || tt.stderr == "" && stderr != "" {
			t.Errorf("kv %s = %d, %q, %q; want %d, %q, %q", tt.args, code, stdout, stderr, tt.code, tt.stdout, tt.stderr)
		}
	}
	if _, ok := commandFirst([]string{"-name", "status", "-refill", "-data", "backup"}); ok {
		t.Error("the value of a flag was taken for a command")
	}
}

// An import chooses the daemon as other commands do, and has their flags.
func TestImportIsACommand(t *testing.T) {
	_, file := kvtest.NewBackup(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	named, _ := serveDaemon(t)
	flagged, _ := serveDaemon(t)
	t.Setenv(cli.EnvHTTP, named)
	has := func(addr string) bool {
		_, value, _ := kvtest.Do(t, "GET", "http://"+addr+"/v1/kv/k", nil)
		return string(value) == "saved"
	}

	stdout, stderr, _ := runHere(t, "import", file, "-json", "-http", flagged)
	if !strings.Contains(stdout, `"keys":1}`) || !has(flagged) || has(named) {
		t.Errorf("import with -http printed %q, %q; want JSON, and the key only at that daemon", stdout, stderr)
	}
	if stdout, stderr, _ = runHere(t, "import", file); stdout != "imported keys=1\n" || !has(named) {
		t.Errorf("import printed %q, %q; want the key at the daemon in %s", stdout, stderr, cli.EnvHTTP)
	}
	_, stderr, code := runHere(t, "import", file, "-timeout", "10ms", "-http", silent.Listener.Addr().String())
	if code != 1 || !strings.Contains(stderr, "did not respond for 10ms") {
		t.Errorf("import to a silent daemon: exit %d, %q; want 1 and a timeout", code, stderr)
	}
}
