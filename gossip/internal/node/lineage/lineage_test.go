//go:build darwin || freebsd || linux

package lineage

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
)

// A fakeEngine has the methods of core.Reader that a Lineage calls.
type fakeEngine struct {
	core.Reader
	self       clock.Replica
	vector     clock.Vector
	previous   uint64 // the epoch of the last earlier incarnation that the cluster knows
	pruned     clock.Replica
	unanswered bool // no member answered during the initial sync
}

func (e *fakeEngine) Self() clock.Replica                     { return e.self }
func (e *fakeEngine) Vector() clock.Vector                    { return e.vector }
func (e *fakeEngine) LastVersion() clock.Version              { return e.vector.Version(e.self) }
func (e *fakeEngine) IsVanished(id clock.Replica) bool        { return id == e.pruned }
func (e *fakeEngine) SyncSources() (answered, synced bool)    { return !e.unanswered, !e.unanswered }
func (e *fakeEngine) Succeeds(_ time.Time, epoch uint64) bool { return epoch == e.previous }

func replica(epoch uint64) clock.Replica { return clock.Replica{Node: "a", Epoch: epoch} }

// restart turns e into the next incarnation, with the same state.
func (e *fakeEngine) restart() {
	e.previous = e.self.Epoch
	e.self.Epoch++
}

// start returns the lineage of a node with seeds that has completed its initial sync.
func start(dir string, e *fakeEngine) *Lineage {
	l := new(Lineage)
	l.Open(dir, e)
	l.Synced(time.Time{}, e, true)
	return l
}

// afterFirstRun returns the directory of incarnation 1, which wrote five updates and stopped, and the engine of
// incarnation 2.
func afterFirstRun(t *testing.T) (dir string, e *fakeEngine) {
	dir = t.TempDir()
	e = &fakeEngine{self: replica(1)}
	l := start(dir, e)
	e.vector.Set(e.self, 5)
	l.Close(e)()
	e.restart()
	return dir, e
}

func checkNext(t *testing.T, l *Lineage, e *fakeEngine, epoch uint64, version clock.Version) {
	t.Helper()
	want := clock.Dot{Replica: replica(epoch), Version: version}
	if got := l.Next(e); got != want {
		t.Errorf("Next in incarnation %d = %v, want %v", e.self.Epoch, got, want)
	}
}

func TestVersionsAddUpAcrossRestarts(t *testing.T) {
	dir, e := afterFirstRun(t)
	next := clock.Version(6)
	for _, writes := range []clock.Version{3, 0, 2} {
		l := start(dir, e)
		checkNext(t, l, e, 1, next)
		e.vector.Set(e.self, writes)
		next += writes
		checkNext(t, l, e, 1, next)
		l.Close(e)()
		e.restart()
	}
}

func TestConditionsForContinuing(t *testing.T) {
	for _, tt := range []struct {
		name                            string
		hasSeeds, unanswered, hasOthers bool
		lacksWrites, pruned, superseded bool
		continues                       bool
	}{
		{name: "a member answered", hasSeeds: true, hasOthers: true, continues: true},
		{name: "no seed answered", hasSeeds: true, unanswered: true},
		{name: "single node", unanswered: true, continues: true},
		{name: "possible stream peers", unanswered: true, hasOthers: true},
		{name: "the last write is missing", lacksWrites: true},
		{name: "the last writer was pruned", lacksWrites: true, pruned: true, continues: true},
		{name: "an incarnation in between", superseded: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir, e := afterFirstRun(t)
			e.unanswered = tt.unanswered
			if tt.lacksWrites {
				e.vector = clock.NewVector([]clock.Entry{{Replica: replica(1), Version: 4}})
			}
			if tt.hasOthers {
				e.vector.Set(clock.Replica{Node: "b", Epoch: 1}, 1)
			}
			if tt.pruned {
				e.pruned = replica(1)
			}
			if tt.superseded {
				e.restart()
			}
			l := new(Lineage)
			l.Open(dir, e)
			checkNext(t, l, e, e.self.Epoch, 1) // nothing continues before the initial sync
			l.Synced(time.Time{}, e, tt.hasSeeds)
			if tt.continues {
				checkNext(t, l, e, 1, 6)
			} else {
				checkNext(t, l, e, e.self.Epoch, 1)
			}
		})
	}
}

func TestCrashEndsLineage(t *testing.T) {
	dir, e := afterFirstRun(t)
	start(dir, e)
	e.self = replica(3) // the cluster never heard of incarnation 2
	checkNext(t, start(dir, e), e, 3, 1)
}

func TestNewReplicaIDEndsLineage(t *testing.T) {
	dir, e := afterFirstRun(t)
	l := start(dir, e)
	e.self = replica(3)
	checkNext(t, l, e, 3, 1)
}

func TestCopiedDirectoryBeginsNewLineage(t *testing.T) {
	dir, e := afterFirstRun(t)
	copied := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	checkNext(t, start(copied, e), e, 2, 1)
	checkNext(t, start(dir, e), e, 1, 6)
}

func TestSecondCloseLeavesNoRecord(t *testing.T) {
	dir, e := afterFirstRun(t)
	l := start(dir, e)
	for i, want := range []bool{true, false} {
		l.Close(e)()
		if _, got := takeRecord(dir); got != want {
			t.Errorf("call %d of Close left a record: got %v, want %v", i+1, got, want)
		}
	}
}

func TestDamagedRecordIsRejected(t *testing.T) {
	want := record{First: 1, Last: 3, Versions: 9, Latest: clock.Entry{Replica: replica(2), Version: 4}}
	seal := fileID{Inode: 7, Changed: 8}
	b := encode(want, seal)
	if got, ok := decode(b, seal); !ok || got != want {
		t.Fatalf("decode = %+v, %v, want %+v, true", got, ok, want)
	}
	if _, ok := decode(b, fileID{Inode: 7, Changed: 9}); ok {
		t.Error("decode accepted a seal with a reused inode number")
	}
	for i := range b {
		if _, ok := decode(b[:i], seal); ok {
			t.Errorf("decode accepted the first %d of %d bytes", i, len(b))
		}
		damaged := slices.Clone(b)
		damaged[i] ^= 1
		if _, ok := decode(damaged, seal); ok {
			t.Errorf("decode accepted a flipped bit in byte %d", i)
		}
	}
}
