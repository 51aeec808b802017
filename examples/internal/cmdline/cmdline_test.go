package cmdline

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSplitList(t *testing.T) {
	for text, want := range map[string][]string{" , ": nil, "a": {"a"}, "a, b\tc,": {"a", "b", "c"}, "a,,b": {"a", "", "b"}} {
		if got := SplitList(text); !slices.Equal(got, want) {
			t.Errorf("SplitList(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestKeyFile(t *testing.T) {
	key := strings.Repeat("5a", 32)
	file := filepath.Join(t.TempDir(), "gossip.key")
	if err := os.WriteFile(file, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	parse := func(args ...string) ([][]byte, error) {
		fs := flag.NewFlagSet("test", flag.ContinueOnError)
		read := KeyFile(fs)
		if err := Parse(fs, args, "", io.Discard); err != nil {
			return nil, err
		}
		return read()
	}

	if keys, err := parse("-key-file", file); len(keys) != 1 || err != nil {
		t.Errorf("got %d keys, %v; want the key in the file", len(keys), err)
	}
	for _, args := range [][]string{{"-key-file", key}, {"-key-file", file, key}, {"-key=" + key}} {
		if _, err := parse(args...); err == nil || strings.Contains(err.Error(), key) {
			t.Errorf("%q: got %v, want an error without the key", args, err)
		}
	}
}
