//go:build long

package text

import (
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(cluster.ProbeGoroutine))
}

func writeFile(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRun(t *testing.T) {
	const file = `{"startContent": "héllo", "endContent": "Héllo, world",
		"txns": [{"patches": [[5, 0, " world"], [5, 0, ","]]}, {"patches": [[0, 1, "H"]]}]}`
	var compressed, stdout bytes.Buffer
	z := gzip.NewWriter(&compressed)
	if _, err := z.Write([]byte(file)); err != nil || z.Close() != nil {
		t.Fatal("cannot compress the trace:", err)
	}
	args := []string{"-trace", writeFile(t, "plain", file), "-trace", writeFile(t, "gzip", compressed.String())}
	if err := Run(t.Context(), args, &stdout, t.Output()); err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{`plain +4 +12 +[1-9]`, `gzip +4 +12 +[1-9]`} {
		if !regexp.MustCompile(row).Match(stdout.Bytes()) {
			t.Errorf("the output has no row %q:\n%s", row, &stdout)
		}
	}
}

func TestInvalidTraces(t *testing.T) {
	for _, tt := range []struct {
		file, want string
		usage      bool
	}{
		{"", "not an editing trace", true},
		{"\x1f\x8b is not gzip", "gzip", true},
		{`{}`, "no edits", true},
		{`{"kind": "concurrent"}`, "want a sequential one", true},
		{`{"txns": [{"patches": [[0, 0]]}]}`, "has 2 elements", true},
		{`{"txns": [{"patches": [["a", 0, 0]]}]}`, "not an editing trace", true},
		{`{"txns": [{"patches": [[0, 0, "a"], [5, 0, "b"]]}]}`, "edit 2", false},
		{`{"endContent": "b", "txns": [{"patches": [[0, 0, "a"]]}]}`, "endContent", false},
	} {
		err := Run(t.Context(), []string{"-trace", writeFile(t, "trace", tt.file)}, t.Output(), t.Output())
		if err == nil || !strings.Contains(err.Error(), tt.want) || errors.As(err, new(cli.UsageError)) != tt.usage {
			t.Errorf("trace %q: got %v, want an error with %q that is a usage error: %t", tt.file, err, tt.want, tt.usage)
		}
	}
}

// A node that joins does not receive the long paths of a heavily revised text in full.
func TestRevisedTextIsCompact(t *testing.T) {
	const depth, words = 40, 1000
	var tr trace
	insert := func(at int, s string) {
		tr.edits = append(tr.edits, edit{at: at, added: s})
		tr.want = tr.want[:at] + s + tr.want[at:]
	}
	for i := range depth {
		insert(i, "()")
	}
	for i := range words {
		insert(depth+4*i, "wod")
		insert(depth+4*i+2, "r")
	}
	r, err := measure(t.Context(), &tr)
	if err != nil || r.received > r.state/2 {
		t.Errorf("received %.0f bytes for %.0f bytes of keys and values, error %v; want at most half", r.received, r.state, err)
	}
}
