//go:build long || race

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// intercept returns the address of a proxy for p, which forwards the requests that handled declines.
func intercept(t *testing.T, p *process, handled func(http.ResponseWriter, *http.Request) bool) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: p.http})
	proxy.Transport = kvtest.Client.Transport // closing any httptest.Server closes connections of the default one
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !handled(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// textLines returns n lines in the format of an export, in its order.
func textLines(prefix string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, `{"key":"%s%05d","text":"value %[2]d"}`+"\n", prefix, i)
	}
	return b.String()
}

func TestExportAndImport(t *testing.T) {
	t.Parallel()
	a, b := startDaemon(t, "a"), startDaemon(t, "b", "-data", t.TempDir())
	want := map[string]string{"k/\xff": "\x00\xfe", "k/\ufffd": "\ufffd", "k/\x00": "é\r\n", "k/large +": strings.Repeat("\x01", api.MaxValue), "k/z": "last"}
	for key, value := range want {
		a.put(key, value)
	}
	a.mustRun("put", "k/ttl", "soon", "-ttl", "1h")
	a.put("other", "v")

	export, load := kvCommand(t, a.http, "export", "-prefix", "k/"), kvCommand(t, b.http, "import", "-")
	var err error
	if load.Stdin, err = export.StdoutPipe(); err == nil {
		err = export.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	out, err := load.CombinedOutput()
	if exportErr := export.Wait(); err != nil || exportErr != nil || string(out) != "imported keys=6\n" {
		t.Fatalf("export: %v; import: %v, %q; want 6 keys", exportErr, err, out)
	}
	want["other"] = ""
	for key, value := range want {
		if err := b.checkValue(key, value); err != nil {
			t.Error(err)
		}
	}
	if got := b.mustRun("export", "-prefix", "k/t"); !strings.HasPrefix(got, `{"key":"k/ttl","text":"soon","expires":"`) {
		t.Errorf("export = %q, want readable text and an expiry time", got)
	}

	// A daemon without -data has backups like any other.
	file := filepath.Join(t.TempDir(), "file")
	a.mustRun("backup", file)
	if got := b.mustRun("import", "-prefix", "o", file); got != "imported keys=1 skipped=6\n" {
		t.Errorf("import of a backup printed %q, want 1 key and 6 skipped", got)
	}
	c := startDaemon(t, "c", "-cluster", "other", "-data", t.TempDir(), "-restore", file)
	file = filepath.Join(t.TempDir(), "keys.jsonl")
	if got := c.mustRun("export", file); got != "exported keys=7\n" {
		t.Errorf("export to a file printed %q, want 7 keys", got)
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != a.mustRun("export") {
		t.Errorf("the restored daemon exports %.200q, %v; want the same as the original", got, err)
	}
}

func TestImportOutcomes(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-max-keys", "100")
	for _, tt := range []struct {
		input string
		code  int
		want  string // pattern for the output
	}{
		{"", 0, "^imported keys=0\n.*warning: nothing was imported.*\n$"},
		{`{"key":"a","text":"1","ttl":"1d"}` + "\n" + `{"key":"a","text":"2"}` + "\n" + `{"key":"gone","text":"","expires":"2001-01-01T00:00:00Z"}`, 0, "^imported keys=2 expired=1\n$"},
		{`[{"key":"b","flags":42,"value":"Mw=="}]`, 0, "^imported keys=1\n.*Consul's flags.*: 1\n$"},
		{`{"key":"c"}`, 1, "line 1: .*-values; keys written: 0\n$"},
		{textLines("k", 98) + "oops\n" + textLines("never", 1), 1, "line 99: .*; keys written: 98\n$"},
		{textLines("k", 99), 1, "line 99: .*-max-keys.*; keys written: 98\n$"},
	} {
		out, errs, code := a.run(tt.input, "import", "-")
		if code != tt.code || !regexp.MustCompile(tt.want).MatchString(out+errs) {
			t.Errorf("import of %.80q = %d, %q; want %d, %q", tt.input, code, out+errs, tt.code, tt.want)
		}
	}
	want := `{"key":"a","text":"2"}` + "\n" + `{"key":"b","text":"3"}` + "\n" + textLines("k", 98)
	if got := a.mustRun("export"); got != want {
		t.Errorf("export = %q, want %q", got, want)
	}
}

func TestTransferFailures(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	input := textLines("k", 5*api.MaxBatch)

	// The first batch is throttled once, and the response to the third is lost.
	var requests atomic.Int32
	flaky := intercept(t, a, func(w http.ResponseWriter, r *http.Request) bool {
		r.Header.Del(api.PartialHeader) // so that each request has one batch
		if r.Method != http.MethodPost {
			return false
		}
		switch requests.Add(1) {
		case 1:
			w.Header().Set("Retry-After", "1")
			api.WriteError(w, http.StatusServiceUnavailable, "throttled")
			return true
		case 4:
			panic(http.ErrAbortHandler)
		}
		return false
	})
	if _, errs, code := a.run(input, "import", "-http", flaky, "-"); code != 1 || !strings.Contains(errs, "lines 2001 to 3000: ") || !strings.Contains(errs, "keys written: 2000, and possibly 1000 more") {
		t.Errorf("import = %d, %q; want 1 and the number of keys", code, errs)
	}
	if out, errs, _ := a.run(input, "import", "-"); out != "imported keys=5000\n" || a.mustRun("export") != input {
		t.Errorf("the second import printed %q, %q; want all keys", out, errs)
	}

	for _, abort := range []bool{true, false} { // behind an HTTP/1.0 proxy, a response just ends
		cut := intercept(t, a, func(w http.ResponseWriter, r *http.Request) bool {
			r.Header.Del(api.PageBytesHeader) // so that there is a second page
			if r.URL.Query().Get("after") == "" {
				return false
			}
			w.Header().Set(api.CountHeader, "2")
			fmt.Fprint(w, textLines("z", 1))
			if http.NewResponseController(w).Flush(); abort {
				panic(http.ErrAbortHandler)
			}
			return true
		})
		file := filepath.Join(t.TempDir(), "export")
		kvtest.WriteFile(t, file, "previous")
		_, errs, code := a.run("", "export", "-http", cut, file)
		left, _ := os.ReadDir(filepath.Dir(file))
		if got, _ := os.ReadFile(file); code != 1 || string(got) != "previous" || len(left) != 1 {
			t.Errorf("a cut export = %d, %q, and left %v with %.40q; want 1 and only the previous file", code, errs, left, got)
		}
		part, _, code := a.run("", "export", "-http", cut)
		if _, errs, importCode := a.run(part, "import", "-"); code != 1 || importCode != 1 || !strings.Contains(errs, "keys are missing") {
			t.Errorf("a cut export = %d, and its import = %d, %q; want both to fail", code, importCode, errs)
		}
	}
}

func TestImportHints(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	for _, tt := range []struct {
		input  string
		code   int
		stdout string
		stderr string // a pattern
	}{
		{`[{"LockIndex":0,"Key":"k","Flags":0,"Value":"dg==","CreateIndex":7}]`, 1, "", "use consul kv export"},
		{`{"header":{"revision":2},"kvs":[{"key":"aw==","value":"dg=="}]}`, 1, "", "etcdctl.*lease.*permanent.*jq"},
		{"{\n  \"header\": {\n    \"revision\": 2\n  }\n}", 1, "", "etcdctl.*jq"},
		{`{"key":"a","value":"true"}` + "\n" + `{"key":"b","value":"8080"}`, 0, "imported keys=2\n", `warning: .*"text".*: 2, the first on line 1\n$`},
		{`{"key":"a","value":"true"}` + "\n" + `{"key":"b","value":"/w=="}`, 0, "imported keys=2\n", "^$"},
		{`{"key":"a","value":"b25l"}` + "\n" + `{"key":"b","value":"AAH/"}`, 0, "imported keys=2\n", "^$"},
	} {
		stdout, stderr, code := a.run(tt.input, "import", "-")
		if code != tt.code || stdout != tt.stdout || !regexp.MustCompile(tt.stderr).MatchString(stderr) {
			t.Errorf("import of %q = %d, %q, %q; want %d, %q, %q", tt.input, code, stdout, stderr, tt.code, tt.stdout, tt.stderr)
		}
	}
}
