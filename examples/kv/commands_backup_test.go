package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// runHere runs the program in this process, and returns its output and exit status.
func runHere(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	code = run(t.Context(), args, &out, &errs)
	return out.String(), errs.String(), code
}

// newBackup returns a backup in which the key k has the value "saved", and a file that holds it.
func newBackup(t *testing.T) (backup []byte, file string) {
	t.Helper()
	base, _ := serveNode(t, gossip.Config{Name: "saved", Dir: t.TempDir()}, func(*handler, *http.Server) {})
	call(t, "PUT", base+"/v1/kv/k", []byte("saved"))
	code, backup, _ := call(t, "GET", base+"/v1/backup", nil)
	file = filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(file, backup, 0o600); err != nil || code != 200 {
		t.Fatalf("backup: status %d, %v", code, err)
	}
	return backup, file
}

// A response that is valid HTTP but not an intact backup fails, and the previous file stays.
func TestBackupIsVerified(t *testing.T) {
	t.Parallel()
	good, file := newBackup(t)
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
			stdout, stderr, code := runHere(t, "backup", "-http", addr, target)
			switch {
			case name != "intact" && (code != exitFailed || !strings.Contains(stderr, addr+" sent ")):
				t.Errorf("%s, to %s: exit %d, %q; want 1 and the cause", name, target, code, stderr)
			case name == "intact" && (code != 0 || target == "-" && stdout != string(good)):
				t.Errorf("%s, to %s: exit %d, %q, %d bytes printed", name, target, code, stderr, len(stdout))
			}
		}
		var stderr bytes.Buffer
		if code := run(t.Context(), []string{"backup", "-http", addr, "-"}, fullDisk{}, &stderr); code != exitFailed {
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

// Both forms of import choose the daemon as other commands do, and have their flags.
func TestImportIsACommand(t *testing.T) {
	_, file := newBackup(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	for _, form := range []string{"import", "-import"} {
		named, _ := serveAPI(t)
		flagged, _ := serveAPI(t)
		t.Setenv(nodeVar, strings.TrimPrefix(named, "http://"))
		if o, err := parseFlags([]string{"-import", file}); err != nil || o.http != os.Getenv(nodeVar) {
			t.Fatalf("-import would write to %s, error %v; want %s", o.http, err, os.Getenv(nodeVar))
		}
		has := func(base string) bool {
			_, value, _ := call(t, "GET", base+"/v1/kv/k", nil)
			return string(value) == "saved"
		}
		stdout, stderr, _ := runHere(t, form, file, "-json", "-http", strings.TrimPrefix(flagged, "http://"))
		if !strings.Contains(stdout, `"keys":1}`) || !has(flagged) || has(named) {
			t.Errorf("%s with -http printed %q, %q; want JSON, and the key only at that daemon", form, stdout, stderr)
		}
		if stdout, stderr, _ = runHere(t, form, file); stdout != "imported keys=1\n" || !has(named) {
			t.Errorf("%s printed %q, %q; want the key at the daemon in %s", form, stdout, stderr, nodeVar)
		}
		_, stderr, code := runHere(t, form, file, "-timeout", "10ms", "-http", silent.Listener.Addr().String())
		if code != exitFailed || !strings.Contains(stderr, "did not respond for 10ms") {
			t.Errorf("%s to a silent daemon: exit %d, %q; want 1 and a timeout", form, code, stderr)
		}
	}
}
