package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// backUp returns a backup of a node.
func backUp(t *testing.T, n *Node) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := n.Backup(t.Context(), &b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// pairWriter is where a backup goes: between its parts keys are written, always first, then second.
type pairWriter struct {
	bytes.Buffer
	t      *testing.T
	p      *peer
	writes int
}

func (w *pairWriter) Write(b []byte) (int, error) {
	w.writes++
	set(w.t, &w.p.m, "first", fmt.Sprint(w.writes))
	set(w.t, &w.p.m, "second", fmt.Sprint(w.writes))
	return w.Buffer.Write(b)
}

// A backup is the state of one moment, though writes go on, and writers do not wait for it. It
// can be restored for another node in another cluster.
func TestBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startOn(t, memnet.New(memnet.Config{}), "a", storedIn(t.TempDir()))
		for i := range 3 * scanned {
			set(t, &a.m, fmt.Sprint("key ", i), "v")
		}
		w := pairWriter{t: t, p: a}
		if err := a.Backup(t.Context(), &w); err != nil {
			t.Fatal(err)
		}
		if w.writes < 6 {
			t.Errorf("the backup has %d parts only", w.writes)
		}
		dir := t.TempDir()
		other := Config{Name: "b", Cluster: "other", Dir: dir}
		if err := Restore(t.Context(), other, bytes.NewReader(w.Bytes())); err != nil {
			t.Fatal(err)
		}
		b := startOn(t, memnet.New(memnet.Config{}), "b", func(c *Config) { c.Dir, c.Cluster = dir, "other" })
		first, _ := b.m.Get("first")
		second, _ := b.m.Get("second")
		if b.m.Len() != 3*scanned+2 || first != second || first != fmt.Sprint(w.writes-2) { // the last two came while the end was written
			t.Errorf("%d keys, first is %s and second %s after %d writes", b.m.Len(), first, second, w.writes)
		}
		if err := b.check(); err != nil {
			t.Error(err)
		}
		set(t, &b.m, "first", "new")
	})
}

// A node that is restored in its running cluster is one that was away: what was deleted since the
// backup stays deleted, and what was written is there.
func TestRestoreInCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		quick := func(c *Config) { c.ReportInterval, c.RemoveAfter = time.Second, 5*time.Second }
		a, b := startOn(t, net, "a", storedIn(t.TempDir()), quick), startOn(t, net, "b", quick)
		set(t, &a.m, "kept", "old")
		set(t, &a.m, "deleted", "old")
		eventually(t, time.Minute, "b has it", has(&b.m, "deleted", "old"))
		old := backUp(t, a.Node)
		set(t, &a.m, "lost here", "v")
		eventually(t, time.Minute, "b has it", has(&b.m, "lost here", "v"))
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		if err := b.m.Delete(t.Context(), "deleted"); err != nil {
			t.Fatal(err)
		}
		set(t, &b.m, "kept", "new")

		dir := t.TempDir()
		if err := Restore(t.Context(), Config{Name: "a", Dir: dir}, bytes.NewReader(old)); err != nil {
			t.Fatal(err)
		}
		a = startOn(t, net, "a", storedIn(dir), quick)
		for _, p := range []*peer{a, b} {
			eventually(t, time.Minute, p.cfg.Name+" has what the cluster has", func() bool {
				return has(&p.m, "kept", "new")() && has(&p.m, "deleted", "")() && has(&p.m, "lost here", "v")() && p.Status().Clean
			})
		}
	})
}

// What cannot be backed up or restored is refused with the reason, and leaves nothing.
func TestBackupRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		bare := startOn(t, net, "bare")
		if err := bare.Backup(t.Context(), new(bytes.Buffer)); err == nil || !strings.Contains(err.Error(), "Config.Dir") {
			t.Errorf("without a folder: got %v", err)
		}
		a := startOn(t, net, "a", storedIn(t.TempDir()))
		set(t, &a.m, "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := a.Backup(ctx, new(bytes.Buffer)); !errors.Is(err, context.Canceled) {
			t.Errorf("given up: got %v", err)
		}
		whole := backUp(t, a.Node)
		_ = a.Close()
		if err := a.Backup(t.Context(), new(bytes.Buffer)); !errors.Is(err, ErrClosed) {
			t.Errorf("closed: got %v", err)
		}

		to := Config{Name: "a", Dir: t.TempDir()}
		if err := Restore(t.Context(), to, bytes.NewReader(whole[:len(whole)-1])); !errors.Is(err, ErrDamaged) {
			t.Errorf("cut off: got %v, want ErrDamaged", err)
		}
		if err := Restore(t.Context(), Config{Name: "a"}, bytes.NewReader(whole)); err == nil || !strings.Contains(err.Error(), "Config.Dir") {
			t.Errorf("to no folder: got %v", err)
		}
		if err := Restore(t.Context(), to, bytes.NewReader(whole)); err != nil {
			t.Error("after that:", err)
		}
		if err := Restore(t.Context(), to, bytes.NewReader(whole)); !errors.Is(err, ErrExists) {
			t.Errorf("again: got %v, want ErrExists", err)
		}
	})
	var slow backup
	slow.note(make([]byte, backupMost+1))
	if _, err := slow.take(); err == nil || !strings.Contains(err.Error(), "too slow") {
		t.Errorf("a slow reader: got %v", err)
	}
}

// The values of a backup are written again in the running cluster, which has deleted or replaced
// them since: they are back on all nodes.
func TestOpenBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a", storedIn(t.TempDir()), quickly), startOn(t, net, "b", quickly)
		set(t, &a.m, "replaced", "old")
		set(t, &a.m, "deleted", "old")
		if err := a.m.SetTTL(t.Context(), "expired", "old", time.Second); err != nil {
			t.Fatal(err)
		}
		saved := backUp(t, a.Node)
		set(t, &a.m, "replaced", "new")
		if err := a.m.Delete(t.Context(), "deleted"); err != nil {
			t.Fatal(err)
		}
		eventually(t, time.Minute, "the delete is forgotten", func() bool { return a.collected() && b.collected() })

		old, err := OpenBackup(t.Context(), bytes.NewReader(saved))
		if err != nil {
			t.Fatal(err)
		}
		if s := old.Status().Spaces; len(s) != 1 || s[0].Space != "s" {
			t.Errorf("its spaces: %+v", s)
		}
		var then model.Map[string]
		attach(t, old, "s", &then)
		if then.Len() != 2 {
			t.Errorf("%d keys, want 2", then.Len())
		}
		for key, value := range then.All() {
			set(t, &b.m, key, value)
		}
		if err := old.Close(); err != nil {
			t.Error(err)
		}
		for _, p := range []*peer{a, b} {
			eventually(t, time.Minute, p.cfg.Name+" has the old values", func() bool {
				return has(&p.m, "replaced", "old")() && has(&p.m, "deleted", "old")() && p.m.Len() == 2
			})
		}
		if _, err := OpenBackup(t.Context(), bytes.NewReader(saved[:len(saved)-1])); !errors.Is(err, ErrDamaged) {
			t.Errorf("cut off: got %v, want ErrDamaged", err)
		}
	})
}
