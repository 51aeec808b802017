package virtual

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// snapshotBatch is the number of updates that a snapshot reads at a time.
const snapshotBatch = 1024

// pairWriter is where a backup goes: between its parts keys are written, always first, then second.
type pairWriter struct {
	bytes.Buffer
	t      *testing.T
	p      *fixture.Node
	writes int
}

func (w *pairWriter) Write(b []byte) (int, error) {
	w.writes++
	w.p.Set(w.t, "first", fmt.Sprint(w.writes))
	w.p.Set(w.t, "second", fmt.Sprint(w.writes))
	return w.Buffer.Write(b)
}

// A backup is the state of one moment, though writes go on, and writers do not wait for it. It
// can be restored for another node in another cluster.
func TestBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a", fixture.Dir(t.TempDir()))
		for i := range 3 * snapshotBatch {
			a.Set(t, fmt.Sprint("key ", i), "v")
		}
		w := pairWriter{t: t, p: a}
		fixture.Must(t, a.Backup(t.Context(), &w))
		if w.writes < 6 {
			t.Errorf("the backup has %d parts only", w.writes)
		}
		dir := t.TempDir()
		other := gossip.Config{Name: "b", Cluster: "other", Dir: dir}
		fixture.Must(t, gossip.Restore(t.Context(), other, bytes.NewReader(w.Bytes())))
		b := fixture.StartAlone(t, "b", func(c *gossip.Config) { c.Dir, c.Cluster = dir, "other" })
		first, _ := b.Map.Get("first")
		second, _ := b.Map.Get("second")
		if b.Map.Len() != 3*snapshotBatch+2 || first != second || first != fmt.Sprint(w.writes-2) { // the last two came while the end was written
			t.Errorf("%d keys, first is %s and second %s after %d writes", b.Map.Len(), first, second, w.writes)
		}
		fixture.CheckInvariants(t, b)
		b.Set(t, "first", "new")
	})
}

// A node that is restored in its running cluster is one that was away: what was deleted since the
// backup stays deleted, and what was written is there.
func TestRestoreInCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		quick := func(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, 5*time.Second }
		a, b := fixture.Start(t, net, "a", fixture.Dir(t.TempDir()), quick), fixture.Start(t, net, "b", quick)
		a.Set(t, "kept", "old")
		a.Set(t, "deleted", "old")
		fixture.Eventually(t, time.Minute, "b has it", b.Has("deleted", "old"))
		old := fixture.Backup(t, a)
		a.Set(t, "lost here", "v")
		fixture.Eventually(t, time.Minute, "b has it", b.Has("lost here", "v"))
		fixture.Must(t, a.Close())
		b.Delete(t, "deleted")
		b.Set(t, "kept", "new")

		dir := t.TempDir()
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: dir}, bytes.NewReader(old)))
		a = fixture.Start(t, net, "a", fixture.Dir(dir), quick)
		for _, p := range []*fixture.Node{a, b} {
			fixture.Eventually(t, time.Minute, p.Name+" has what the cluster has", func() bool {
				return p.Has("kept", "new")() && p.Has("deleted", "")() && p.Has("lost here", "v")() && p.Status().Clean
			})
		}
	})
}

// What cannot be backed up or restored is refused with the reason, and leaves nothing.
func TestBackupRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		bare := fixture.Start(t, net, "bare")
		if err := bare.Backup(t.Context(), new(bytes.Buffer)); err == nil || !strings.Contains(err.Error(), "Config.Dir") {
			t.Errorf("without a folder: got %v", err)
		}
		a := fixture.Start(t, net, "a", fixture.Dir(t.TempDir()))
		a.Set(t, "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := a.Backup(ctx, new(bytes.Buffer)); !errors.Is(err, context.Canceled) {
			t.Errorf("given up: got %v", err)
		}
		whole := fixture.Backup(t, a)
		_ = a.Close()
		if err := a.Backup(t.Context(), new(bytes.Buffer)); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("closed: got %v", err)
		}

		to := gossip.Config{Name: "a", Dir: t.TempDir()}
		if err := gossip.Restore(t.Context(), to, bytes.NewReader(whole[:len(whole)-1])); !errors.Is(err, gossip.ErrDamaged) {
			t.Errorf("cut off: got %v, want ErrDamaged", err)
		}
		if err := gossip.Restore(t.Context(), gossip.Config{Name: "a"}, bytes.NewReader(whole)); err == nil || !strings.Contains(err.Error(), "Config.Dir") {
			t.Errorf("to no folder: got %v", err)
		}
		if err := gossip.Restore(t.Context(), to, bytes.NewReader(whole)); err != nil {
			t.Error("after that:", err)
		}
		if err := gossip.Restore(t.Context(), to, bytes.NewReader(whole)); !errors.Is(err, gossip.ErrExists) {
			t.Errorf("again: got %v, want ErrExists", err)
		}
	})
}

// The values of a backup are written again in the running cluster, which has deleted or replaced
// them since: they are back on all nodes.
func TestOpenBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a", fixture.Dir(t.TempDir()), collectQuickly), fixture.Start(t, net, "b", collectQuickly)
		a.Set(t, "replaced", "old")
		a.Set(t, "deleted", "old")
		fixture.Must(t, a.Map.SetTTL(t.Context(), "expired", "old", time.Second))
		saved := fixture.Backup(t, a)
		a.Set(t, "replaced", "new")
		a.Delete(t, "deleted")
		fixture.Eventually(t, time.Minute, "the delete is forgotten", func() bool { return collected(a) && collected(b) })

		old, err := gossip.OpenBackup(t.Context(), bytes.NewReader(saved))
		fixture.Must(t, err)
		if s := old.Status().Spaces; len(s) != 1 || s[0].Space != "s" {
			t.Errorf("its spaces: %+v", s)
		}
		var then model.Map[string]
		fixture.Must(t, old.Attach("s", &then))
		if then.Len() != 2 {
			t.Errorf("%d keys, want 2", then.Len())
		}
		for key, value := range then.All() {
			b.Set(t, key, value)
		}
		if err := old.Close(); err != nil {
			t.Error(err)
		}
		for _, p := range []*fixture.Node{a, b} {
			fixture.Eventually(t, time.Minute, p.Name+" has the old values", func() bool {
				return p.Has("replaced", "old")() && p.Has("deleted", "old")() && p.Map.Len() == 2
			})
		}
		if _, err := gossip.OpenBackup(t.Context(), bytes.NewReader(saved[:len(saved)-1])); !errors.Is(err, gossip.ErrDamaged) {
			t.Errorf("cut off: got %v, want ErrDamaged", err)
		}
	})
}

// An update leaves out what its predecessor had seen, once all members have that one. A node that is
// restored from a backup has not: still no value comes back that was replaced since then.
func TestRestoreOlderThanStableTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		quick := func(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = 10*time.Second, time.Hour }
		var all []*fixture.Node
		registers := map[string]*model.Register[string]{}
		open := func(name, dir string) *fixture.Node {
			p := fixture.Start(t, net, name, fixture.Dir(dir), quick)
			registers[name] = new(model.Register[string])
			fixture.Must(t, p.Attach("register", registers[name]))
			return p
		}
		for _, name := range []string{"a", "b", "c"} {
			all = append(all, open(name, t.TempDir()))
		}
		values := func(name string) (all []string) {
			for _, s := range registers[name].Values("k") {
				all = append(all, s.Value)
			}
			return all
		}
		put := func(name, value string) {
			fixture.Must(t, registers[name].Set(t.Context(), "k", value))
			for name := range registers {
				fixture.Eventually(t, time.Minute, name+" has "+value, func() bool { return slices.Equal(values(name), []string{value}) })
			}
		}
		remove := func(key string) {
			all[0].Set(t, key, "v")
			fixture.Eventually(t, time.Minute, "c has "+key, all[2].Has(key, "v"))
			all[0].Delete(t, key)
			fixture.Eventually(t, time.Minute, "c has no "+key, all[2].Has(key, ""))
		}
		put("a", "first")
		remove("x")
		for _, p := range all {
			fixture.Eventually(t, time.Minute, p.Name+" has collected that", func() bool { return p.Status().Oldest.IsZero() })
		}
		remove("y") // for which all report again, but not so soon
		old := fixture.Backup(t, all[2])
		put("b", "second")
		wrote := time.Now()
		fixture.Eventually(t, time.Minute, "all know that all know the second", func() bool { return all[0].Status().Stable.After(wrote) })
		put("a", "third")
		fixture.Must(t, all[2].Close())
		dir := t.TempDir()
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "c", Dir: dir}, bytes.NewReader(old)))
		all[2] = open("c", dir)
		fixture.Eventually(t, time.Minute, "c is clean", func() bool { return all[2].Status().Clean && len(values("c")) > 0 })
		time.Sleep(time.Minute)
		for name := range registers {
			if got := values(name); !slices.Equal(got, []string{"third"}) {
				t.Errorf("%s has %q", name, got)
			}
		}
	})
}

// All files of a store are sound, but one value in it is not what the node had: it was damaged
// before it was written. The hash of the whole state shows that.
func TestStateHashDetectsChangedValue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a", fixture.Dir(t.TempDir()))
		a.Set(t, "k", "v")
		a.Set(t, "other", "v")
		saved := fixture.Backup(t, a)
		for _, flipped := range []byte{0, 1} {
			dir := t.TempDir()
			fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: dir}, bytes.NewReader(flipValueBits(t, saved, "k", flipped))))
			err := tryStart(t, gossip.Config{Name: "a", Dir: dir})
			if errors.Is(err, gossip.ErrDamaged) != (flipped > 0) {
				t.Errorf("flipped bits %b: got %v", flipped, err)
			}
		}
	})
}

// flipValueBits returns a backup in which bits of a key's value have changed.
func flipValueBits(t *testing.T, backup []byte, key string, bits byte) []byte {
	t.Helper()
	var b bytes.Buffer
	out, err := store.NewBackup(&b, store.Config{Rand: rand.Uint64})
	fixture.Must(t, err)
	var encoder record.Encoder
	err = store.ReadBackup(bytes.NewReader(backup), func(records []byte) error {
		return record.Decode(records, func(c *record.Changes) error {
			for _, u := range c.Came {
				if string(u.Key) == key {
					u.Value[0] ^= bits
				}
			}
			return out.Add(encoder.Append(nil, c))
		})
	})
	if err = errors.Join(err, out.End()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
