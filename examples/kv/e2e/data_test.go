package e2e

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

var kills = flag.Int("kills", 2, "number of rounds in which TestKilledWithData kills daemons")

// Daemons with -data are killed, one or all at once, while clients write. Afterward, every daemon
// reflects each PUT and DELETE that was acknowledged.
func TestKilledWithData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var procs []*process
	args := []string{}
	for _, name := range []string{"a", "b", "c"} {
		procs = append(procs, startDaemon(t, name, append(args, "-data", filepath.Join(dir, name))...))
		args = []string{"-join", procs[0].gossip}
	}
	procs[0].args = append(procs[0].args, "-join", procs[1].gossip)
	waitForMembers(t, procs)
	want := map[string]string{} // an empty value means deleted
	delays := rand.New(rand.NewPCG(1, 0))
	for round := range *kills {
		written := make([]map[string]string, len(procs))
		var writers sync.WaitGroup
		for i, p := range procs {
			written[i] = map[string]string{}
			writers.Go(func() { // stops early if the daemon is killed
				r := rand.New(rand.NewPCG(uint64(round), uint64(i)))
				for n := range 400 {
					key, value := fmt.Sprintf("%s/%d", p.name, r.IntN(50)), fmt.Sprintf("%d.%d", round, n)
					method, code := "PUT", 0
					if n%5 == 4 {
						method, value = "DELETE", ""
					}
					code, _, err := p.do(method, "/v1/kv/"+url.PathEscape(key), []byte(value))
					if err != nil || code != 204 {
						written[i][key] = "?" // the outcome is unknown
						return
					}
					written[i][key] = value
				}
			})
		}
		time.Sleep(time.Duration(50+delays.IntN(200)) * time.Millisecond) // the kill may come at any time
		victims := procs[round%3 : round%3+1]
		if round%2 == 1 {
			victims = procs
		}
		for _, p := range victims {
			if err := p.Cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
		}
		writers.Wait()
		for _, p := range victims {
			<-p.Exited
			p.start()
		}
		for _, keys := range written {
			maps.Copy(want, keys)
		}
		eventuallyAll(t, "all acknowledged writes", procs, func(p *process) error {
			var errs []error
			for key, value := range want {
				if value != "?" {
					errs = append(errs, p.checkValue(key, value))
				}
			}
			return errors.Join(errs...)
		})
	}
}

// A daemon of another cluster starts from a backup. It rejects a truncated backup, and a second
// restore.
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
	refused("omit -restore")
}

// After a graceful shutdown, a daemon restarts with its keys. Its status shows the directory.
func TestRestartWithData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := startDaemon(t, "a", "-data", dir, "-sync", "interval")
	p.put("k", "v")
	if s := p.status(); s.Store == nil || s.Store.Dir != dir || s.Store.Error != "" {
		t.Errorf("status = %+v, want the directory %s and no error", s.Store, dir)
	}
	if code := p.Stop(syscall.SIGTERM); code != 0 {
		t.Errorf("exit status %d, want 0", code)
	}
	p.start()
	if err := p.checkValue("k", "v"); err != nil {
		t.Error(err)
	}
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
	out, err := exec.Command(binary(t), "-import", file, "-http", b.http).CombinedOutput()
	if err != nil || string(out) != fmt.Sprintf("imported keys=%d\n", len(want)) {
		t.Errorf("kv -import: %v, %q; want %d imported keys", err, out, len(want))
	}
	eventuallyAll(t, "the keys are back", []*process{a, b}, func(p *process) error { return p.checkKeys("k", want) })
	if err := os.Truncate(file, 1000); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(binary(t), "-import", file, "-http", b.http).CombinedOutput(); err == nil || !strings.Contains(string(out), "the backup is incomplete") {
		t.Errorf("kv -import of a truncated backup: %v, %q; want an error", err, out)
	}
}
