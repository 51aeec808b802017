package proof

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var errForged = errors.New("forged")

// newPair returns an author and a reader that knows its key, and no other.
func newPair(node string) (*Author, *Reader) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	a := &Author{
		Cluster: "test", Node: node, Signature: ed25519.SignatureSize, Salt: rand.New(rand.NewSource(1)).Uint64,
		Sign: func(message []byte) []byte { return ed25519.Sign(key, message) },
	}
	return a, NewReader("test", func(of string, message, signature []byte) error {
		if of != node || !ed25519.Verify(key.Public().(ed25519.PublicKey), message, signature) {
			return errForged
		}
		return nil
	})
}

func newUpdates(node string, n int) []*model.Update {
	all := make([]*model.Update, n)
	for i := range all {
		r := clock.Replica{Node: node, Epoch: 7}
		all[i] = &model.Update{Dot: clock.Dot{Replica: r, Version: clock.Version(i + 1)}, Time: clock.Timestamp(i), Space: "s", Key: fmt.Append(nil, "key ", i), Value: []byte("value")}
	}
	return all
}

// signed returns copies of updates, each with a proof of its own beside it, as when it comes alone.
func signed(a *Author, all []*model.Update) []*model.Update {
	copies := make([]*model.Update, len(all))
	for i, u := range all {
		copies[i] = u.Clone()
	}
	a.ProveEach(copies)
	for i, u := range copies {
		proof := u.Proof()
		u.SetValue(slices.Concat(u.Value, proof), len(proof))
		copies[i] = u.Clone()
	}
	return copies
}

// Updates of trees of all sizes are proved each by itself, in any order, and by every copy of them.
func TestProve(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewSource(1))
	a, r := newPair("amy")
	for _, n := range []int{1, 2, 3, 4, 5, 31, 63, 64, 65, 255, 256, 257, 600} {
		all := signed(a, newUpdates("amy", n))
		for i, u := range all {
			if err := r.Check(u); err != nil {
				t.Fatalf("update %d of %d: %v", i, n, err)
			}
			if len(u.Proof()) > a.Size() {
				t.Fatalf("a proof of %d bytes, want %d at most", len(u.Proof()), a.Size())
			}
		}
		_, fresh := newPair("amy")
		for _, i := range rng.Perm(n)[:(n+1)/2] {
			if err := fresh.Check(all[i]); err != nil {
				t.Fatalf("update %d of %d, alone: %v", i, n, err)
			}
		}
	}
}

// Updates that go out several times are proved each time, in whatever trees, also when the salt is the same.
func TestProveAgain(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	a.Salt = func() uint64 { return 1 }
	first, second := newUpdates("amy", 2*message.MaxProved), newUpdates("amy", 2*message.MaxProved)
	for _, u := range second { // another life
		u.Replica.Epoch++
	}
	for _, group := range [][]*model.Update{first, first[5:], second[3:9], first[4:8], second, first[message.MaxProved-1 : message.MaxProved+1]} {
		for i, u := range signed(a, group) {
			if err := r.Check(u); err != nil {
				t.Fatalf("update %d of %d from %v on: %v", i, len(group), group[0].Dot, err)
			}
		}
	}
}

// Nothing of an update, or of its proof, can be changed without the author. What a reader has checked
// before makes no difference, nor does a forgery to what comes after it.
func TestCheckDetectsChanges(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	all := signed(a, newUpdates("amy", 5))
	other := clock.Replica{Node: "bob", Epoch: 7}
	for what, change := range map[string]func(u *model.Update){
		"nothing":    func(*model.Update) {},
		"replica":    func(u *model.Update) { u.Replica.Epoch++ },
		"author":     func(u *model.Update) { u.Replica = other },
		"version":    func(u *model.Update) { u.Version++ },
		"time":       func(u *model.Update) { u.Time++ },
		"expiry":     func(u *model.Update) { u.Expires++ },
		"kind":       func(u *model.Update) { u.Kind ^= model.Tombstone },
		"space":      func(u *model.Update) { u.Space = "t" },
		"key":        func(u *model.Update) { u.Key[0]++ },
		"value":      func(u *model.Update) { u.Value[0]++ },
		"context":    func(u *model.Update) { u.Context = clock.NewVector([]clock.Entry{{Replica: other, Version: 1}}) },
		"dependency": func(u *model.Update) { u.Deps = clock.NewDots([]clock.Dot{{Replica: other, Version: 1}}) },
		"no proof":   func(u *model.Update) { u.SetValue(u.Value, 0) },
	} {
		for i, u := range all {
			forged := u.Clone()
			change(forged)
			if err := r.Check(forged); (err == nil) != (what == "nothing") {
				t.Errorf("update %d with another %s: %v", i, what, err)
			}
			if err := r.Check(u); err != nil {
				t.Fatalf("update %d after one with another %s: %v", i, what, err)
			}
		}
	}
	for i, u := range all {
		for at := range u.Proof() {
			for _, known := range []bool{true, false} {
				forged := u.Clone()
				forged.Proof()[at] ^= 0x10
				if !known {
					_, r = newPair("amy")
				}
				if err := r.Check(forged); err == nil {
					t.Errorf("update %d: byte %d of its proof may be changed (known: %t)", i, at, known)
				}
				if err := r.Check(u); err != nil {
					t.Fatal(err)
				}
			}
		}
		for n := range len(u.Proof()) {
			cut := u.Clone()
			cut.SetValue(append(cut.Value[:len(cut.Value):len(cut.Value)], cut.Proof()[:n]...), n)
			if err := r.Check(cut); err == nil {
				t.Errorf("update %d: %d bytes of its proof are enough", i, n)
			}
		}
	}
}

// A proof holds in its own cluster only, and nobody proves what others wrote.
func TestProofScope(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	a.Cluster = "toast"
	if err := r.Check(signed(a, newUpdates("amy", 1))[0]); !errors.Is(err, errForged) {
		t.Errorf("of another cluster: %v", err)
	}
	b, _ := newPair("bob")
	b.Node = "amy"
	if b.Proves(newUpdates("bob", 1)[0]) || !b.Proves(newUpdates("amy", 1)[0]) {
		t.Error("proves what others wrote")
	}
	a.Sign = func([]byte) []byte { return nil }
	if err := r.Check(signed(a, newUpdates("amy", 1))[0]); !errors.Is(err, ErrNone) {
		t.Errorf("not signed: %v", err)
	}
}

// Signatures are verified once for each tree, however its updates come.
func TestVerifiesOnce(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	verify, calls := r.verify, 0
	r.verify = func(node string, message, signature []byte) error {
		calls++
		return verify(node, message, signature)
	}
	first, second := signed(a, newUpdates("amy", 64)), signed(a, newUpdates("amy", 64))
	for i := range first {
		if err := errors.Join(r.Check(first[i]), r.Check(second[i])); err != nil {
			t.Fatal(err)
		}
	}
	if calls != 2 {
		t.Errorf("verified %d signatures of 2", calls)
	}
	for range 3 * maxVerified {
		t := signed(a, newUpdates("amy", 1))
		r.verify = func(string, []byte, []byte) error { return nil }
		if r.Check(t[0]) != nil {
			panic("not verified")
		}
	}
	if n := len(r.verified[0]) + len(r.verified[1]); n > 2*maxVerified {
		t.Errorf("%d signatures are remembered", n)
	}
}

// BenchmarkProof proves, and checks, updates of a 20-byte key and a 100-byte value: so many together, or each alone.
func BenchmarkProof(b *testing.B) {
	for _, n := range []int{1, 16, 256} {
		all := newUpdates("amy", n)
		for _, u := range all {
			u.Key, u.Value = make([]byte, 20), make([]byte, 100)
		}
		a, r := newPair("amy")
		b.Run(fmt.Sprint("prove/", n), func(b *testing.B) {
			for i := 0; i < b.N; i += n {
				a.Prove(all)
			}
		})
		b.Run(fmt.Sprint("sift/", n), func(b *testing.B) {
			m := sent(a, all)
			first := m.Batches[0].Updates[0]
			value, size := slices.Concat(first.Value, first.Proof()), first.ProofSize()
			for i := 0; i < b.N; i += n {
				clear(r.verified[0])
				for _, u := range m.Batches[0].Updates[1:] {
					u.SetValue(u.Value, 0)
				}
				first.SetValue(value, size)
				if r.Sift(m, func(*model.Update, error) bool { return true }) > 0 {
					b.Fatal("refused")
				}
			}
		})
		b.Run(fmt.Sprint("check/", n), func(b *testing.B) {
			all := signed(a, all)
			for i := 0; i < b.N; i += n {
				clear(r.verified[0])
				r.last.node = ""
				for _, u := range all {
					if err := r.Check(u); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}

// sent returns updates in a message as it arrives from their author: the first ones of each tree have its proof.
func sent(a *Author, all []*model.Update) *message.Message {
	b := message.Batch{Replica: all[0].Replica, Through: all[len(all)-1].Version}
	for group := range slices.Chunk(all, message.MaxProved) {
		proof := a.Prove(group)
		for i, u := range group {
			u = u.Clone()
			if i == 0 {
				u.SetValue(slices.Concat(u.Value, proof), len(proof))
			}
			b.Updates = append(b.Updates, u)
		}
	}
	return &message.Message{Kind: message.Live, Batches: []message.Batch{b}}
}

// rejections collects why updates were refused.
type rejections []error

func (r *rejections) add(_ *model.Update, why error) bool {
	*r = append(*r, why)
	return true
}

// What its author sends together is verified once, and then each update has a proof of its own, with which others
// take it alone.
func TestSift(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 2, 3, 15, 16, 17, 100, message.MaxProved, message.MaxProved + 1, 2*message.MaxProved + 5} {
		a, r := newPair("amy")
		verify, calls := r.verify, 0
		r.verify = func(node string, message, signature []byte) error {
			calls++
			return verify(node, message, signature)
		}
		m := sent(a, newUpdates("amy", n))
		var why rejections
		if bad := r.Sift(m, why.add); bad > 0 {
			t.Fatalf("%d of %d updates refused: %v", bad, n, why)
		}
		if want := (n + message.MaxProved - 1) / message.MaxProved; calls != want {
			t.Errorf("%d signatures verified for %d updates, want %d", calls, n, want)
		}
		_, other := newPair("amy")
		for i, u := range m.Batches[0].Updates {
			proof := u.Proof()
			if len(proof) != u.ProofSize() || len(proof) > a.Size() {
				t.Fatalf("the proof of update %d of %d has %d bytes, said to be %d, at most %d", i, n, len(proof), u.ProofSize(), a.Size())
			}
			alone := u.Clone()
			alone.SetValue(slices.Concat(u.Value, proof), len(proof))
			if err := other.Check(alone); err != nil {
				t.Fatalf("update %d of %d, alone: %v", i, n, err)
			}
		}
	}
}

// Of updates that were proved together none is taken if one was altered, is missing or was added. Others in the
// message are.
func TestSiftAltered(t *testing.T) {
	t.Parallel()
	const n = 20
	stranger := newUpdates("amy", n+1)[n]
	for what, tt := range map[string]struct {
		change func(b *message.Batch)
		err    error
	}{
		"altered":        {func(b *message.Batch) { b.Updates[7].Key[0]++ }, errForged},
		"missing":        {func(b *message.Batch) { b.Updates = slices.Delete(b.Updates, 7, 8) }, ErrWrong},
		"exchanged":      {func(b *message.Batch) { b.Updates[7] = stranger }, errForged},
		"another order":  {func(b *message.Batch) { b.Updates[7], b.Updates[8] = b.Updates[8], b.Updates[7] }, errForged},
		"of another one": {func(b *message.Batch) { b.Updates[7].Replica.Node = "bob" }, ErrWrong},
		"no proof":       {func(b *message.Batch) { b.Updates[0].SetValue(b.Updates[0].Value, 0) }, ErrNone},
		"more than possible": {func(b *message.Batch) {
			p := b.Updates[0].Proof()
			p[0], p[1] = 0xff, 0xff
		}, ErrWrong},
		"no signature": {func(b *message.Batch) {
			u := b.Updates[0]
			u.SetValue(slices.Concat(u.Value, u.Proof()[:headerSize]), headerSize)
		}, ErrWrong},
	} {
		a, r := newPair("amy")
		m := sent(a, newUpdates("amy", n))
		tt.change(&m.Batches[0])
		good := sent(a, newUpdates("amy", 3)).Batches[0]
		m.Batches = append(m.Batches, good)
		var why rejections
		if r.Sift(m, why.add); len(why) == 0 || !errors.Is(why[0], tt.err) {
			t.Errorf("%s: refused because of %v, want %v", what, why, tt.err)
		}
		if i := slices.IndexFunc(m.Batches[0].Updates, (*model.Update).SharesProofs); i >= 0 {
			t.Errorf("%s: update %d is taken", what, i)
		}
		if last := m.Batches[len(m.Batches)-1]; len(last.Updates) != 3 {
			t.Errorf("%s: %d of 3 others are taken", what, len(last.Updates))
		}
	}
}

// A message of nothing but forgeries does not keep its receiver busy.
func TestSiftLimitsVerifications(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	a.Sign = func([]byte) []byte { return make([]byte, 64) }
	calls := 0
	r.verify = func(string, []byte, []byte) error {
		calls++
		return errForged
	}
	m := sent(a, newUpdates("amy", 2))
	for range 1000 {
		m.Batches = append(m.Batches, sent(a, newUpdates("amy", 2)).Batches...)
	}
	if bad := r.Sift(m, func(*model.Update, error) bool { return true }); bad != 1001 || calls > maxFailures {
		t.Errorf("%d batches are bad, and %d signatures were verified, want 1001 and %d at most", bad, calls, maxFailures)
	}
}

// An author's updates that have proofs already, from an earlier life, are no part of those that are proved now.
func TestSiftSkipsIndividualProofs(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	all := newUpdates("amy", 9)
	old := signed(a, all[4:5])[0]
	m := sent(a, slices.Delete(slices.Clone(all), 4, 5))
	b := &m.Batches[0]
	b.Updates = slices.Insert(b.Updates, 4, old)
	m.Kind, m.Repair = message.Repair, &message.RepairStep{Updates: b.Updates}
	m.Batches = nil
	other := newUpdates("amy", 1)[0]
	other.Dot = clock.Dot{Replica: clock.Replica{Node: "bob", Epoch: 1}, Version: 1}
	m.Repair.Updates = append(m.Repair.Updates, other)
	var why rejections
	if bad := r.Sift(m, why.add); bad != 1 || !errors.Is(why[0], ErrNone) || len(m.Repair.Updates) != len(all) {
		t.Errorf("%d updates refused: %v, want only that of bob, who proves nothing", bad, why)
	}
}
