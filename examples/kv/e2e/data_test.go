//go:build long || race

package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// A daemon of another cluster starts from a backup. It rejects a truncated backup, restarts
// with the same flags, and rejects an unrelated backup.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-data", t.TempDir())
	want := putKeys(t, []*process{a}, "k", sized(50, 500))
	file := filepath.Join(t.TempDir(), "backup")
	kvtest.WriteFile(t, file, string(a.mustDo("GET", "/v1/backup", nil)))
	dir := filepath.Join(t.TempDir(), "new")
	args := []string{"-cluster", "other", "-data", dir, "-restore", file}
	refused := func(want string) {
		t.Helper()
		out, err := exec.Command(binary(t), append(args, "-name", "b", "-bind", proctest.LoopbackHost()+":0", "-http", "127.0.0.1:0")...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "-restore: ") || !strings.Contains(string(out), want) {
			t.Errorf("kv -restore: %v, %q; want an error with %q", err, out, want)
		}
	}
	whole, err := os.ReadFile(file)
	if err := errors.Join(err, os.WriteFile(file, whole[:len(whole)/2], 0o600)); err != nil {
		t.Fatal(err)
	}
	refused(dir + ": the backup is incomplete")
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Stat after a failed restore: %v, want no directory", err)
	}
	kvtest.WriteFile(t, file, string(whole))
	b := startDaemon(t, "b", args...)
	if err := b.checkKeys("k", want); err != nil {
		t.Error(err)
	}
	b.kill()
	b = startDaemon(t, "b", args...)
	if err := b.checkKeys("k", want); err != nil {
		t.Error("after a restart:", err)
	}
	b.kill()
	unrelated, _ := kvtest.NewBackup(t)
	kvtest.WriteFile(t, file, string(unrelated))
	refused("omit -restore")
}

// A daemon with damaged files reports them, and with -refill fetches its keys from the others.
func TestRefill(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := startDaemon(t, "a")
	b := startDaemon(t, "b", "-join", a.gossip, "-data", dir)
	want := putKeys(t, []*process{a}, "k", 100)
	eventuallyAll(t, "b has the keys", []*process{b}, func(p *process) error { return p.checkKeys("k", want) })
	b.kill()
	files, err := filepath.Glob(filepath.Join(dir, "snap-*"))
	if err != nil || len(files) == 0 {
		t.Fatal("no snapshot", err)
	}
	if err := os.Truncate(files[0], 100); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(binary(t), "-name", "b", "-bind", proctest.LoopbackHost()+":0", "-http", "127.0.0.1:0", "-data", dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), filepath.Base(files[0])+" at byte 0") || !strings.Contains(string(out), "-refill") {
		t.Errorf("kv without -refill: %v, %q; want an error that names the file and the flag", err, out)
	}
	b.args = append(b.args, "-refill")
	b.start()
	eventuallyAll(t, "b has the keys again", []*process{b}, func(p *process) error { return p.checkKeys("k", want) })
}

// An import brings back keys that were deleted after the backup.
func TestImport(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-data", t.TempDir())
	b := startDaemon(t, "b", "-join", a.gossip)
	want := putKeys(t, []*process{a}, "k", sized(50, 300))
	file := filepath.Join(t.TempDir(), "backup")
	kvtest.WriteFile(t, file, string(a.mustDo("GET", "/v1/backup", nil)))
	for key := range want {
		a.mustDo("DELETE", "/v1/kv/"+url.PathEscape(key), nil)
	}
	out, err := exec.Command(binary(t), "import", file, "-http", b.http).CombinedOutput()
	if err != nil || string(out) != fmt.Sprintf("imported keys=%d\n", len(want)) {
		t.Errorf("kv import: %v, %q; want %d imported keys", err, out, len(want))
	}
	eventuallyAll(t, "the keys are back", []*process{a, b}, func(p *process) error { return p.checkKeys("k", want) })
	if err := os.Truncate(file, 1000); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(binary(t), "import", file, "-http", b.http).CombinedOutput(); err == nil || !strings.Contains(string(out), "the backup is incomplete") {
		t.Errorf("kv import of a truncated backup: %v, %q; want an error", err, out)
	}
}

// After a recovery with -restore, a volume that has survived brings back its writes and deletes,
// although its daemon has the same flag.
func TestRestoreKeepsSurvivingWrites(t *testing.T) {
	t.Parallel()
	survivor, file := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	a := startDaemon(t, "a", "-data", t.TempDir())
	b := startDaemon(t, "b", "-data", survivor, "-join", a.gossip)
	a.put("limit", "100")
	a.put("token", "valid")
	a.mustRun("backup", file)
	a.mustRun("put", "-confirm", "2", "limit", "250")
	a.mustRun("delete", "-confirm", "2", "token")
	b.put("flushed", "yes") // this stores the earlier changes too
	a.kill()
	b.kill()

	a = startDaemon(t, "a", "-data", t.TempDir(), "-restore", file)
	a.mustRun("backup", file)
	b = startDaemon(t, "b", "-data", survivor, "-restore", file, "-join", a.gossip)
	want := map[string]string{"limit": "250", "flushed": "yes"}
	eventuallyAll(t, "the newer state wins", []*process{a, b}, func(p *process) error { return p.checkKeys("", want) })
	b.mustRun("backup", file)
}
