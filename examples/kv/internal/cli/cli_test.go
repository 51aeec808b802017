package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/server"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

// serve serves the API of a new node, and returns its URL.
func serve(t *testing.T) string {
	t.Helper()
	node, keys := kvtest.StartNode(t, gossip.Config{Name: "alone"})
	s := server.New(server.Config{Node: node, Keys: keys, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Heartbeat: time.Hour})
	l := kvtest.Listen(t)
	go s.Serve(l)
	t.Cleanup(func() { s.Shutdown() })
	return "http://" + l.Addr().String()
}

// runCommand runs a command, and returns its output and exit status.
func runCommand(t *testing.T, args ...string) (stdout, stderr string, code int) {
	var out, errs bytes.Buffer
	code = Run(t.Context(), args, nil, &out, &errs)
	return out.String(), errs.String(), code
}

// The status shows the zone, the lag of this daemon and its peers, the unreachable members, and the problems.
func TestStatusRowsNetwork(t *testing.T) {
	got := fmt.Sprint(statusRows(debug.Status{
		Zone: "east", Lag: &debug.Lag{Versions: 7, Seconds: 1.5}, Unreachable: []string{"c", "d"},
		Problems:     []debug.Problem{{Kind: "seed", Addr: "x:1", Text: "x:1 is silent"}},
		LaggingPeers: map[string]debug.Lag{"b": {Versions: 900, Seconds: 30}},
	}))
	want := "[zone east] [behind by 7 versions, 1.5 s] [lagging peer b: 900 versions, 30.0 s] [unreachable c, d] [problem x:1 is silent]"
	if !strings.Contains(got, want) {
		t.Errorf("rows = %s, want them to contain %s", got, want)
	}
}

// The status names the nodes that collection waits for, if there is anything to collect.
func TestStatusRowsWaitingFor(t *testing.T) {
	for keys, want := range map[debug.Space]bool{{Keys: 1}: false, {Tombstones: 1}: true, {Expired: 1}: true} {
		rows := statusRows(debug.Status{
			Spaces:     map[string]debug.Space{api.Space: keys},
			Collection: debug.Collection{Waiting: []string{"no majority"}, WaitingFor: []string{"b", "c"}},
		})
		for _, row := range [][]string{{"waiting for", "b, c"}, {"collection", "delayed: no majority"}} {
			if got := slices.ContainsFunc(rows, func(r []string) bool { return slices.Equal(r, row) }); got != want {
				t.Errorf("%+v: has row %q = %v, want %v; rows: %q", keys, row, got, want, rows)
			}
		}
	}
}

// Each fault has its own row, because its text may contain commas.
func TestStatusTable(t *testing.T) {
	var got strings.Builder
	err := writeTable(&got, statusRows(debug.Status{
		Name: "a", Syncing: true, Lag: &debug.Lag{Versions: 1, Seconds: 2}, Store: &debug.Store{Dir: "/data", Error: "no space left on device"},
		FailedSeeds: []string{"x:1: refused", "y:1: refused"}, FailedReloads: []string{"access: no such file"},
		Spaces:     map[string]debug.Space{api.Space: {Tombstones: 1, Hash: "00", Conflict: "counter at b"}},
		Collection: debug.Collection{WaitingFor: []string{"b", "c"}, Waiting: []string{"b has not reported, and seems to have failed", "c has not reported"}},
	}))
	const want = `node          a
peers         0
keys          0
bytes         0
tombstones    1
hash          00
data          /data
disk fails    no space left on device
syncing       still catching up; reads may miss keys written before this node started
behind by     1 version, 2.0 s
not joined    x:1: refused
not joined    y:1: refused
reload error  access: no such file
conflict      counter at b
waiting for   b, c
collection    delayed: b has not reported, and seems to have failed
collection    delayed: c has not reported
`
	if err != nil || got.String() != want {
		t.Errorf("got error %v and\n%s\nwant\n%s", err, &got, want)
	}
}

func TestStatusNamesFailedMembers(t *testing.T) {
	for _, tt := range []struct {
		members, lastRow string
		warns            bool
	}{
		{`[{"name":"d","state":"failed"},{"name":"c","state":"left"},{"name":"b","state":"failed"}]`, "failed      b, d\n", false},
		{`[{"name":"a","state":"alive"},{"name":"b","state":"suspect"}]`, "hash        00\n", false},
		{`<html>`, "hash        00\n", true},
	} {
		bodies := map[string]string{"/v1/status": `{"spaces":{"kv":{"hash":"00"}}}`, "/v1/members": tt.members}
		daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, bodies[r.URL.Path]) }))
		stdout, stderr, code := runCommand(t, "status", "-http", daemon.URL)
		daemon.Close()
		if code != 0 || !strings.HasSuffix(stdout, tt.lastRow) || (stderr != "") != tt.warns {
			t.Errorf("%+v: kv status = %d, %q, %q", tt, code, stdout, stderr)
		}
	}
}

// Without -http, a command uses KV_HTTP, or else the default address of a daemon.
func TestDefaultAddr(t *testing.T) {
	for variable, want := range map[string]string{"": "127.0.0.1:8080", "node.example:80": "node.example:80"} {
		t.Setenv(EnvHTTP, variable)
		var c caller
		if err := c.parse(command{}, nil); err != nil || c.addr != want {
			t.Errorf("%s=%s: %q, %v; want %q", EnvHTTP, variable, c.addr, err, want)
		}
	}
}

// A command with incomplete TLS flags or variables is a usage error.
func TestIncompleteTLS(t *testing.T) {
	base := serve(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a watch would otherwise never end
	for _, cmd := range commands {
		args := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(cmd.args))
		for _, tt := range []struct{ variable, flags, want string }{
			{"", "-tls-cert c", "must be set together"},
			{"", "-tls-key k -tls-ca a", "must be set together"},
			{"", "-tls-cert c -tls-key k", "also need -tls-ca"},
			{envCert, "-tls-ca a", envCert},
		} {
			t.Run(cmd.name+" "+tt.variable+tt.flags, func(t *testing.T) {
				if tt.variable != "" {
					t.Setenv(tt.variable, "c")
				}
				var stdout, stderr bytes.Buffer
				code := Run(ctx, slices.Concat([]string{cmd.name, "-http", strings.TrimPrefix(base, "http://")}, strings.Fields(tt.flags), args), nil, &stdout, &stderr)
				if code != exitUsage || !strings.Contains(stderr.String(), tt.want) {
					t.Errorf("got exit %d, %q; want 2 and %q", code, &stderr, tt.want)
				}
			})
		}
	}
}

// A write through a redirecting proxy succeeds only if it reaches the daemon as a write.
func TestRedirectedWrite(t *testing.T) {
	base := serve(t)
	for status, want := range map[int]int{301: exitFailed, 302: exitFailed, 303: exitFailed, 307: 0, 308: 0} {
		kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("old"))
		proxy := httptest.NewServer(http.RedirectHandler(base+"/v1/kv/k", status))
		t.Cleanup(proxy.Close)
		_, stderr, code := runCommand(t, "put", "-http", proxy.URL, "k", "new")
		if _, value, _ := kvtest.Do(t, "GET", base+"/v1/kv/k", nil); code != want || (string(value) == "new") != (want == 0) {
			t.Errorf("put with redirect %d = %d, %q, and k = %q; want exit %d", status, code, stderr, value, want)
		}
	}
}

func TestRedirectedToken(t *testing.T) {
	t.Setenv(EnvToken, "s3cret")
	mux := http.NewServeMux()
	first, second := httptest.NewServer(mux), httptest.NewServer(mux)
	defer first.Close()
	defer second.Close()
	mux.HandleFunc("/end", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			api.WriteError(w, http.StatusUnauthorized, "no token")
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set(api.TokenHeader, "token")
	})
	for key, target := range map[string]string{"same": first.URL + "/end", "other": second.URL + "/end", "back": second.URL + "/v1/kv/same", "twice": second.URL + "/v1/kv/other"} {
		mux.Handle("/v1/kv/"+key, http.RedirectHandler(target, http.StatusTemporaryRedirect))
	}
	for key, sent := range map[string]bool{"same": true, "other": false, "back": false, "twice": false} {
		for _, name := range []string{"get", "delete"} {
			_, stderr, code := runCommand(t, name, "-http", first.URL, key)
			if (code == 0) != sent || !sent && !strings.Contains(stderr, EnvToken+" is sent only") {
				t.Errorf("kv %s %s = %d, %q; want the token to be sent: %t", name, key, code, stderr, sent)
			}
		}
	}
}

func TestCheckRedirect(t *testing.T) {
	for _, tt := range []struct {
		from, to string
		keep     bool
	}{
		{"https://kv.test:443", "https://KV.test", true},
		{"http://kv.test:80", "https://kv.test", true},
		{"http://kv.test:8080", "https://kv.test:8443", true},
		{"https://kv.test", "https://kv.test:8443", false},
		{"https://kv.test", "http://kv.test", false},
		{"https://kv.test:8080", "http://kv.test:8080", false},
		{"https://kv.test", "https://sub.kv.test", false},
		{"http://kv.test", "https://other.test", false},
	} {
		from, to := httptest.NewRequest(http.MethodGet, tt.from, nil), httptest.NewRequest(http.MethodGet, tt.to, nil)
		from.Header.Set("Authorization", "Bearer s3cret")
		to.Header = from.Header.Clone()
		if err := checkRedirect(to, []*http.Request{from}); err != nil || (to.Header.Get("Authorization") != "") != tt.keep {
			t.Errorf("%+v: got the header %v and error %v", tt, to.Header, err)
		}
	}
}

// Only its owner can read a backup or an export, even if others could read the file that it replaces.
func TestSavedFilesArePrivate(t *testing.T) {
	base := serve(t)
	for _, name := range []string{"backup", "export"} {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		_, stderr, code := runCommand(t, name, "-http", base, file)
		info, err := os.Stat(file)
		if code != 0 || err != nil {
			t.Fatalf("kv %s = %d, %q, %v; want a file", name, code, stderr, err)
		}
		if runtime.GOOS != "windows" && info.Mode()&0o077 != 0 {
			t.Errorf("kv %s made a file with mode %v, want no access for others", name, info.Mode())
		}
	}
}

// A literal dash causes a warning if input is piped, and the input stays unread.
func TestDashWithPipedInput(t *testing.T) {
	t.Setenv(EnvHTTP, serve(t))
	const input = `{"key":"other","text":"v"}`
	for args, want := range map[string]bool{
		"put k -": true, "delete -": true, "list -": true,
		"put other v": false, "put -": false, "import -": false, "export -": false,
	} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		w.WriteString(input)
		w.Close()
		var stderr strings.Builder
		code := Run(t.Context(), strings.Fields(args), r, io.Discard, &stderr)
		if code != 0 || strings.Contains(stderr.String(), "standard input is ignored") != want {
			t.Errorf("kv %s = %d, %q; want 0, and a warning: %t", args, code, &stderr, want)
		}
		unread, _ := io.ReadAll(r)
		r.Close()
		if want && string(unread) != input {
			t.Errorf("kv %s left the input %q, want %q", args, unread, input)
		}
	}
	if got, _, _ := runCommand(t, "get", "k"); got != "-" {
		t.Errorf("k = %q, want a dash", got)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	var stderr strings.Builder
	code := Run(t.Context(), []string{"put", "k", "-"}, null, io.Discard, &stderr)
	if code != 0 || stderr.Len() > 0 {
		t.Errorf("kv put k - without input = %d, %q; want 0 and no warning", code, &stderr)
	}
}

// A command fails if it cannot write its output.
func TestFullDisk(t *testing.T) {
	base := serve(t)
	t.Setenv(EnvHTTP, strings.TrimPrefix(base, "http://"))
	kvtest.Do(t, "PUT", base+"/v1/kv/k", []byte("v"))
	for _, args := range []string{"get k", "get k -json", "list", "list -json", "members", "members -json", "status", "watch", "watch -json"} {
		var stderr bytes.Buffer
		if code := Run(t.Context(), strings.Fields(args), nil, fullDisk{}, &stderr); code != 1 || !strings.Contains(stderr.String(), errFull.Error()) {
			t.Errorf("kv %s = %d, %q; want 1 and %q", args, code, &stderr, errFull)
		}
	}
}

var errFull = errors.New("the disk is full")

// fullDisk is a writer that always fails.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errFull }

func TestCommandHelp(t *testing.T) {
	var all bytes.Buffer
	all.WriteString("\n")
	PrintCommands(&all)
	for _, cmd := range commands {
		if !strings.Contains(all.String(), "\n  "+cmd.name+" ") {
			t.Errorf("kv -help does not list %s", cmd.name)
		}
		var stdout, stderr bytes.Buffer
		code := Run(t.Context(), []string{cmd.name, "-help"}, nil, &stdout, &stderr)
		if code != 0 || !strings.HasPrefix(stdout.String(), "usage: kv "+cmd.name+" [flags]") || stderr.Len() > 0 {
			t.Errorf("kv %s -help = %d, %q, %q; want 0 and the usage", cmd.name, code, stdout.String(), stderr.String())
		}
	}
}

// A response that is valid HTTP but not an intact backup fails, and the previous file stays.
func TestBackupIsVerified(t *testing.T) {
	t.Parallel()
	good, file := kvtest.NewBackup(t)
	corrupt := bytes.ReplaceAll(good, []byte("saved"), []byte("SAVED"))
	for name, body := range map[string][]byte{
		"intact":     good,
		"empty":      nil,
		"half":       good[:len(good)/2],
		"last byte":  good[:len(good)-1],
		"corrupt":    corrupt,
		"extra data": append(slices.Clone(good), 0),
		"login page": []byte("<html>Please log in.</html>"),
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(body) }))
		addr := server.Listener.Addr().String()
		for _, target := range []string{file, "-"} {
			stdout, stderr, code := runCommand(t, "backup", "-http", addr, target)
			switch {
			case name != "intact" && (code != exitFailed || !strings.Contains(stderr, addr+" sent ")):
				t.Errorf("%s, to %s: exit %d, %q; want 1 and the cause", name, target, code, stderr)
			case name == "intact" && (code != 0 || target == "-" && stdout != string(good)):
				t.Errorf("%s, to %s: exit %d, %q, %d bytes printed; want success", name, target, code, stderr, len(stdout))
			}
		}
		var stderr bytes.Buffer
		if code := Run(t.Context(), []string{"backup", "-http", addr, "-"}, nil, fullDisk{}, &stderr); code != exitFailed {
			t.Errorf("%s, to a full disk: exit %d, %q; want 1", name, code, &stderr)
		}
		server.Close()
		if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, good) {
			t.Fatalf("%s: the file has %d bytes, %v; want the previous %d", name, len(got), err, len(good))
		}
		if all, err := os.ReadDir(filepath.Dir(file)); err != nil || len(all) != 1 {
			t.Fatalf("%s: the directory has %v, %v; want only the backup", name, all, err)
		}
	}
}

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
		if got, err := parseToken(tt.value); got != tt.want || !kvtest.ErrorHas(err, tt.err) || kvtest.ErrorHas(err, "s3cret") {
			t.Errorf("parseToken(%q) = %q, %v; want %q, %q", tt.value, got, err, tt.want, tt.err)
		}
	}
}

func TestGetenv(t *testing.T) {
	for _, value := range []string{"my ca.pem", "\ufeffmy ca.pem\r\n", ` "my ca.pem" `} {
		t.Setenv(envCA, value)
		if got := flagutil.Getenv(envCA); got != "my ca.pem" {
			t.Errorf("Getenv with %q = %q, want my ca.pem", value, got)
		}
	}
}

func TestEscapeText(t *testing.T) {
	const harmless = "a \"b\" \\ ключ\tשלום 👩\u200d💻 \ufffd\n"
	for text, want := range map[string]string{
		harmless:                               harmless,
		"\x1b[31m\x00\a\b\r\x7f":               `\x1b[31m\x00\a\b\r\x7f`,
		"\u009b\u0085":                         `\u009b\u0085`,
		"\x9b\xff\xe2\x80":                     `\x9b\xff\xe2\x80`,
		"\u202e\u2066\u200f\u061c\u2028\u2029": `\u202e\u2066\u200f\u061c\u2028\u2029`,
	} {
		if got := escapeText(text); got != want {
			t.Errorf("escapeText(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestEscapeJSONKeepsTheValue(t *testing.T) {
	const want = "\x7f\u009b\u202e\\ ключ"
	text, _ := json.Marshal(want)
	escaped := escapeJSON(string(text) + "\r\n")
	var got string
	if err := json.Unmarshal([]byte(escaped), &got); err != nil || got != want || strings.ContainsFunc(escaped, isControl) {
		t.Errorf("escapeJSON(%q) = %q, which decodes to %q, %v; want the same value without control characters", text, escaped, got, err)
	}
}
