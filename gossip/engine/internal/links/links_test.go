package links

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

type fakeReplica struct {
	writer  string
	version clock.Version
}

func newReplica(writer string) *Replica { return &Replica{&fakeReplica{writer: writer}} }

func fake(r *Replica) *fakeReplica { return r.State.(*fakeReplica) }

func (k *fakeReplica) Known() clock.Version   { return k.version }
func (k *fakeReplica) IsFor(peer string) bool { return k.writer != peer }

// Under random operations, Missing agrees with a table of each peer's versions, and all invariants
// hold.
func TestMissingMatchesModel(t *testing.T) {
	t.Parallel()
	peers := []string{"a", "b", "c"}
	ops := []string{"set", "break", "write", "write", "write", "apply", "advance", "settle", "prune", "graft"}
	rapid.Check(t, func(t *rapid.T) {
		ls := &Links{Sparse: rapid.Bool().Draw(t, "sparse")}
		all := []*Replica{newReplica("a"), newReplica("b"), newReplica("x"), newReplica("self")}
		type end struct {
			peer string
			r    *Replica
		}
		has, refused := map[end]clock.Version{}, map[end]bool{}
		begin := func(peer string) { // existing updates are left to exchanges
			for _, r := range all {
				has[end{peer, r}] = fake(r).version
				delete(refused, end{peer, r})
			}
		}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			r, peer := rapid.SampledFrom(all).Draw(t, "replica"), rapid.SampledFrom(peers).Draw(t, "peer")
			l, at := ls.To(peer), end{peer, r}
			op := rapid.SampledFrom(ops).Draw(t, "op")
			switch {
			case op == "set":
				ls.Set(peer, true)
				begin(peer)
			case op == "break":
				ls.Set(peer, false)
			case op == "write":
				ls.MarkFresh(r)
				fake(r).version++
			case op == "apply": // an update that this node does not relay
				fake(r).version++
				ls.Skip(r, false)
				for _, p := range peers {
					has[end{p, r}] = fake(r).version
				}
			case op == "settle":
				ls.DropSettled()
			case l == nil:
			case op == "advance":
				v := clock.Version(rapid.IntRange(0, int(fake(r).version)).Draw(t, "version"))
				l.Advance(r, v)
				has[at] = max(has[at], v)
			case op == "prune" && ls.Sparse:
				l.Prune(r)
				refused[at] = true
			case op == "graft" && refused[at]:
				v := clock.Version(rapid.IntRange(0, int(fake(r).version)).Draw(t, "version"))
				if more := l.Graft(r, v); more != (v < fake(r).version) {
					t.Fatalf("Graft from %d of %d versions = %t, want %t", v, fake(r).version, more, !more)
				}
				delete(refused, at)
				has[at] = v
			}
			if err := ls.Check(func(*Replica) bool { return true }); err != nil {
				t.Fatal(err)
			}
			for _, l := range ls.All() {
				got := map[*Replica]clock.Version{}
				for _, c := range l.appendMissing(nil) {
					got[c.Replica] = c.From
				}
				for _, r := range all {
					at := end{l.Peer, r}
					from, lacks := got[r]
					if want := has[at] < fake(r).version && fake(r).writer != l.Peer && !refused[at]; lacks != want || lacks && from != has[at] {
						t.Fatalf("after %s: %s is missing updates of %s: got %t from %d, want %t from %d",
							op, l.Peer, fake(r).writer, lacks, from, want, has[at])
					}
				}
			}
		}
	})
}

// A replica leaves no state once all peers have its updates.
func TestDropSettled(t *testing.T) {
	t.Parallel()
	ls, r := &Links{}, newReplica("self")
	ls.Set("a", true)
	ls.Set("b", true)
	ls.MarkFresh(r)
	fake(r).version = 5
	for _, l := range ls.All() {
		if ls.DropSettled(); len(ls.Fresh()) != 1 {
			t.Fatalf("%d fresh replicas while %s lacks updates, want 1", len(ls.Fresh()), l.Peer)
		}
		l.Advance(r, 5)
	}
	if ls.DropSettled(); len(ls.Fresh()) != 0 || len(ls.base) != 0 || len(ls.To("a").sent) != 0 {
		t.Errorf("%d replicas are fresh, with %d bases and %d cursors, want none", len(ls.Fresh()), len(ls.base), len(ls.To("a").sent))
	}
}

// A writer's updates arrive over one link. If that link breaks, or exchanges beat it three times in
// a row, the other links are grafted again.
func TestTree(t *testing.T) {
	t.Parallel()
	ls, r := &Links{}, newReplica("x")
	for _, peer := range []string{"a", "b", "c"} {
		ls.Set(peer, true)
	}
	ls.RecordFirst(r, "b")
	if ls.RecordDuplicate(r, "b") {
		t.Error("RecordDuplicate from the source = true, want false")
	}
	if !ls.RecordDuplicate(r, "a") || ls.RecordDuplicate(r, "a") {
		t.Error("RecordDuplicate from another link: want true, then false")
	}
	if got := ls.Source(r); got != "b" {
		t.Errorf("the source is %q, want b", got)
	}
	for i, want := range []bool{false, false, true} {
		if got := ls.RecordMiss(r, true); got != want {
			t.Errorf("RecordMiss call %d = %t, want %t", i+1, got, want)
		}
	}
	grafted := func() (peers []string) {
		for _, l := range ls.ResetRoute(r) {
			peers = append(peers, l.Peer)
		}
		return peers
	}
	ls.To("c").Prune(r)
	if got := grafted(); !slices.Equal(got, []string{"a", "c"}) || ls.Source(r) != "" || ls.RecordDuplicate(r, "a") {
		t.Errorf("ResetRoute = %v, want the pruned links [a c], and no source afterward", got)
	}
	if ls.RecordMiss(r, false) || !ls.RecordMiss(r, true) {
		t.Error("RecordMiss without a source: want false for an old update, and true for a recent one")
	}
	ls.To("c").Graft(r, 0)
	if got := grafted(); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("ResetRoute without pruned links = %v, want all links", got)
	}
}

// A new replica skips the links that are pruned for all borrowed trees, except for their sources.
// If the source of one tree is unknown, it uses all links.
func TestBorrowTrees(t *testing.T) {
	t.Parallel()
	ls, one, two := &Links{Sparse: true}, newReplica("x"), newReplica("y")
	for _, peer := range []string{"a", "b", "c", "d"} {
		ls.Set(peer, true)
	}
	receivers := func(others ...*Replica) (all []string) {
		r := newReplica("z")
		ls.BorrowTrees(r, others...)
		ls.MarkFresh(r)
		fake(r).version = 1
		for _, l := range ls.All() {
			if l.HasMissing() {
				all = append(all, l.Peer)
			}
		}
		ls.Forget(r)
		return all
	}
	ls.RecordFirst(one, "a")
	ls.RecordFirst(two, "b")
	for _, peer := range []string{"a", "c", "d"} {
		ls.To(peer).Prune(one)
		ls.To(peer).Prune(two)
	}
	ls.To("d").Graft(two, 0)
	for _, tt := range []struct {
		others []*Replica
		want   []string
	}{
		{nil, []string{"a", "b", "c", "d"}},
		{[]*Replica{one}, []string{"a", "b"}},
		{[]*Replica{two}, []string{"b", "d"}},
		{[]*Replica{one, two}, []string{"a", "b", "d"}},
	} {
		if got := receivers(tt.others...); !slices.Equal(got, tt.want) {
			t.Errorf("a replica that borrows %d trees is sent to %v, want %v", len(tt.others), got, tt.want)
		}
	}
	ls.Set("b", false)
	if got, want := receivers(one, two), []string{"a", "c", "d"}; !slices.Equal(got, want) {
		t.Errorf("after the source of y broke, the replica is sent to %v, want %v", got, want)
	}
}

// Only 64 links can be pruned. Removing one of them frees its bit for a new link.
func TestManyLinks(t *testing.T) {
	t.Parallel()
	ls, r := &Links{}, newReplica("x")
	for i := range 65 {
		ls.Set(fmt.Sprintf("%02d", i), true)
	}
	ls.RecordFirst(r, "00")
	refused := 0
	for _, l := range ls.All() {
		if ls.RecordDuplicate(r, l.Peer) {
			refused++
		}
	}
	if refused != 63 || ls.RecordDuplicate(r, "64") {
		t.Errorf("%d links were pruned, want 63: all that have a bit, except for the source", refused)
	}
	ls.Set("05", false)
	ls.Set("65", true)
	if !ls.RecordDuplicate(r, "65") || ls.RecordDuplicate(r, "06") {
		t.Error("after a bit was reused: want the new link unpruned, and the other links still pruned")
	}
}

// The fullest third of the links does not limit the room, and neither does a stuck link.
func TestRoom(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_700_000_000_000)
	ls, own := &Links{}, newReplica("self")
	for _, peer := range []string{"a", "b", "c"} {
		ls.Set(peer, true)
		ls.Next(now, peer)
	}
	full := func(peers ...string) {
		for _, peer := range peers {
			l := ls.To(peer)
			l.RecordSent(Flight{Number: 1, Weight: l.Size(), At: now}, true)
		}
	}
	for _, tt := range []struct {
		peer  string
		after time.Duration
		want  bool
	}{{"a", 0, true}, {"b", 0, false}, {"b", 2 * time.Second, true}} {
		if !ls.To(tt.peer).IsFull() {
			full(tt.peer)
		}
		if ls.UpdateRoom(now.Add(tt.after), own, 0); (ls.Room() > 0) != tt.want {
			t.Errorf("with %s also full for %v: Room() = %d, want positive: %t", tt.peer, tt.after, ls.Room(), tt.want)
		}
	}
	ls.To("a").Background, ls.To("b").Background = true, true
	if ls.UpdateRoom(now, own, 0); ls.Room() <= 0 {
		t.Errorf("Room() = %d with only background links full, want positive", ls.Room())
	}
	ls.Set("a", true)
	if !ls.To("a").Background {
		t.Error("Background = false after the link broke, want true")
	}
}

// Check detects each broken invariant.
func TestCheck(t *testing.T) {
	t.Parallel()
	fresh, other := newReplica("x"), newReplica("y")
	for want, corrupt := range map[string]func(*Links){
		"2 replicas are fresh, 1": func(ls *Links) { ls.fresh = append(ls.fresh, other) },
		"is listed as fresh":      func(ls *Links) { ls.fresh[0] = other },
		"the route of":            func(ls *Links) { ls.RecordFirst(other, "a") },
		"counted 1":               func(ls *Links) { ls.sorted[0].weight++ },
		"does not list it":        func(ls *Links) { ls.routes = map[*Replica]route{fresh: {source: "a"}} },
		"1 replicas are listed":   func(ls *Links) { ls.sorted[0].delivers[fresh] = true },
		"there is a cursor of":    func(ls *Links) { ls.sorted[0].sent[other] = 1 },
	} {
		ls := &Links{}
		ls.Set("a", true)
		ls.MarkFresh(fresh)
		exists := func(r *Replica) bool { return r == fresh }
		if err := ls.Check(exists); err != nil {
			t.Fatal(err)
		}
		corrupt(ls)
		if err := ls.Check(exists); err == nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Check returns %v, want %q", err, want)
		}
	}
}

// Set reports a loss if the broken link had unsent updates.
func TestSetReportsLoss(t *testing.T) {
	t.Parallel()
	ls, r := &Links{}, newReplica("self")
	if ls.Set("a", true) {
		t.Error("Set of a new link = true, want false")
	}
	ls.MarkFresh(r)
	fake(r).version = 1
	if !ls.Set("a", true) {
		t.Error("Set of a link with an unsent update = false, want true")
	}
	if ls.Set("a", true) {
		t.Error("Set after the update was left to exchanges = true, want false")
	}
}

// BenchmarkBreak breaks and restores a link that was the source of ten replicas. The time should
// not depend on the total number of replicas.
func BenchmarkBreak(b *testing.B) {
	for _, n := range []int{100, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			ls := &Links{}
			ls.Set("a", true)
			ls.Set("b", true)
			all := make([]*Replica, n)
			for i := range all {
				all[i] = newReplica(fmt.Sprint(i))
				ls.RecordFirst(all[i], "b")
				ls.RecordDuplicate(all[i], "a")
			}
			for b.Loop() {
				for _, r := range all[:10] {
					ls.RecordFirst(r, "a")
				}
				for _, r := range ls.DeliveredBy("a") {
					ls.ResetRoute(r)
				}
				ls.Set("a", false)
				ls.Set("a", true)
			}
		})
	}
}

// A child in the tree sometimes gets an update from an exchange, and relays it before the parent
// does. That must not prune the link to the parent, unless the parent is always late.
func TestChildDoesNotReplaceSource(t *testing.T) {
	t.Parallel()
	ls, r := &Links{Sparse: true}, newReplica("x")
	ls.Set("above", true)
	ls.Set("below", true)
	for i := range 2 * maxMisses {
		ls.RecordFirst(r, "above")
		if ls.RecordFirst(r, "below"); ls.RecordDuplicate(r, "above") {
			t.Fatalf("iteration %d: the link to the parent was pruned, want it kept", i)
		}
	}
	ls.RecordFirst(r, "above")
	for range maxMisses {
		ls.RecordFirst(r, "below")
	}
	if got := ls.Source(r); got != "below" {
		t.Errorf("Source() = %q after the child was first %d times in a row, want below", got, maxMisses)
	}
}
