package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// An import is a new write even if the daemon already has the value.
func TestImportWritesUnchangedKeys(t *testing.T) {
	base := serve(t)
	_, file := kvtest.NewBackup(t)
	seen := make(map[string]bool)
	for range 3 {
		if _, stderr, code := runCommand(t, "import", "-http", base, file); code != 0 || stderr != "" {
			t.Fatalf("import = %d, %q; want success", code, stderr)
		}
		_, _, header := kvtest.Do(t, "POST", base+"/v1/import", nil) // an empty batch gets the token of the latest write
		seen[header.Get("X-Write-Token")] = true
	}
	if len(seen) != 3 {
		t.Errorf("write tokens after 3 imports = %v, want 3 different ones", seen)
	}
}

func TestImportOfNothingWarns(t *testing.T) {
	base, file := serve(t), filepath.Join(t.TempDir(), "keys")
	for input, want := range map[string]string{
		``:                      "has no keys",
		`[]`:                    "has no keys",
		`{"key":"b","text":""}`: `begins with "a"`,
		`{"key":"a","text":"","expires":"2001-01-01T00:00:00Z"}`: "expired",
	} {
		kvtest.WriteFile(t, file, input)
		_, stderr, code := runCommand(t, "import", "-json", "-http", base, "-prefix", "a", file)
		if code != 0 || !strings.Contains(stderr, "warning: nothing was imported") || !strings.Contains(stderr, want) {
			t.Errorf("import of %q = %d, %q; want 0 and a warning with %q", input, code, stderr, want)
		}
	}
}

// KV_PREFIX may be meant for another program, so an import warns if it leaves keys out.
func TestImportWarnsOfPrefixVariable(t *testing.T) {
	base, file := serve(t), filepath.Join(t.TempDir(), "keys")
	kvtest.WriteFile(t, file, `{"key":"a","text":""}`+"\n"+`{"key":"b","text":""}`)
	t.Setenv("KV_PREFIX", "a")
	if _, stderr, code := runCommand(t, "import", "-http", base, file); code != 0 || !strings.Contains(stderr, "KV_PREFIX") {
		t.Errorf("import = %d, %q; want 0 and a warning", code, stderr)
	}
	if _, stderr, code := runCommand(t, "import", "-http", base, "-prefix", "a", file); code != 0 || stderr != "" {
		t.Errorf("import -prefix = %d, %q; want 0 and no warning", code, stderr)
	}
}
