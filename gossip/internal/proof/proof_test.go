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

// newPair returns an author, and a reader that trusts only that author's key.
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
		all[i] = &model.Update{Replica: r, Version: clock.Version(i + 1), Time: clock.Timestamp(i), Space: "s", Key: fmt.Append(nil, "key ", i), Value: []byte("value")}
	}
	return all
}

// signed returns copies of the updates, each with an individual proof, as if it had been relayed
// alone.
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

// In trees of any size, each update can be verified on its own and in any order.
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
				t.Fatalf("the proof has %d bytes, want at most %d", len(u.Proof()), a.Size())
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

// Updates that are signed repeatedly, in different trees with the same salt, get a valid proof each
// time.
func TestProveAgain(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	a.Salt = func() uint64 { return 1 }
	first, second := newUpdates("amy", 2*message.MaxProved), newUpdates("amy", 2*message.MaxProved)
	for _, u := range second { // another incarnation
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

// Any change to an update or its proof is detected, regardless of what the reader has verified
// before. A forgery does not cause later valid updates to be rejected.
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
				t.Errorf("update %d, changed %s: Check = %v, want an error if and only if something changed", i, what, err)
			}
			if err := r.Check(u); err != nil {
				t.Fatalf("update %d, after a forgery of its %s: Check = %v, want nil", i, what, err)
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
					t.Errorf("update %d: Check accepts a proof with byte %d changed (tree cached: %t)", i, at, known)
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
				t.Errorf("update %d: Check accepts a proof truncated to %d bytes", i, n)
			}
		}
	}
}

// A proof is valid only in its own cluster, an author signs only its own updates, and a failure to
// sign leaves an update unsigned.
func TestProofScope(t *testing.T) {
	t.Parallel()
	a, r := newPair("amy")
	a.Cluster = "toast"
	if err := r.Check(signed(a, newUpdates("amy", 1))[0]); !errors.Is(err, errForged) {
		t.Errorf("Check of a proof from another cluster = %v, want %v", err, errForged)
	}
	b, _ := newPair("bob")
	b.Node = "amy"
	if b.Proves(newUpdates("bob", 1)[0]) || !b.Proves(newUpdates("amy", 1)[0]) {
		t.Error("Proves must be true for amy's own updates, and false for bob's")
	}
	a.Sign = func([]byte) []byte { return nil }
	if err := r.Check(signed(a, newUpdates("amy", 1))[0]); !errors.Is(err, ErrNone) {
		t.Errorf("Check after signing failed = %v, want ErrNone", err)
	}
}

// A tree's signature is verified only once, even if its updates are interleaved with those of
// another tree. The cache of signatures is bounded.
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
		t.Errorf("verified %d signatures, want 2", calls)
	}
	for range 3 * maxVerified {
		r.verify = func(string, []byte, []byte) error { return nil }
		if err := r.Check(signed(a, newUpdates("amy", 1))[0]); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(r.verified[0]) + len(r.verified[1]); n > 2*maxVerified {
		t.Errorf("the cache has %d signatures, want at most %d", n, 2*maxVerified)
	}
}

// BenchmarkProof signs and verifies updates with 20-byte keys and 100-byte values, in groups of
// several sizes.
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
					b.Fatal("Sift rejected a valid update")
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

// sent returns a message as it arrives from the author of the updates: the first update of each
// group carries the group's proof.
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

// rejections collects the reasons for which updates were rejected.
type rejections []error

func (r *rejections) add(_ *model.Update, why error) bool {
	*r = append(*r, why)
	return true
}

// A group's signature is verified once. Each update then has an individual proof, which other nodes
// can verify on its own.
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
			t.Fatalf("Sift rejected %d of %d valid updates: %v", bad, n, why)
		}
		if want := (n + message.MaxProved - 1) / message.MaxProved; calls != want {
			t.Errorf("%d signatures verified for %d updates, want %d", calls, n, want)
		}
		_, other := newPair("amy")
		for i, u := range m.Batches[0].Updates {
			proof := u.Proof()
			if len(proof) != u.ProofSize() || len(proof) > a.Size() {
				t.Fatalf("the proof of update %d of %d has %d bytes, want ProofSize (%d) and at most %d", i, n, len(proof), u.ProofSize(), a.Size())
			}
			alone := u.Clone()
			alone.SetValue(slices.Concat(u.Value, proof), len(proof))
			if err := other.Check(alone); err != nil {
				t.Fatalf("update %d of %d, alone: %v", i, n, err)
			}
		}
	}
}

// A whole group is rejected if one of its updates was altered, removed, or replaced. Other groups
// in the message are accepted.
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
		"replaced":       {func(b *message.Batch) { b.Updates[7] = stranger }, errForged},
		"reordered":      {func(b *message.Batch) { b.Updates[7], b.Updates[8] = b.Updates[8], b.Updates[7] }, errForged},
		"another author": {func(b *message.Batch) { b.Updates[7].Replica.Node = "bob" }, ErrWrong},
		"no proof":       {func(b *message.Batch) { b.Updates[0].SetValue(b.Updates[0].Value, 0) }, ErrNone},
		"count too large": {func(b *message.Batch) {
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
			t.Errorf("%s: rejected with %v, want %v", what, why, tt.err)
		}
		if i := slices.IndexFunc(m.Batches[0].Updates, (*model.Update).SharesProofs); i >= 0 {
			t.Errorf("%s: update %d was accepted, want the whole group rejected", what, i)
		}
		if last := m.Batches[len(m.Batches)-1]; len(last.Updates) != 3 {
			t.Errorf("%s: accepted %d updates of the valid group, want 3", what, len(last.Updates))
		}
	}
}

// A message that consists of forgeries costs a bounded number of verifications.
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
		t.Errorf("rejected %d batches after %d verifications, want 1001 after at most %d", bad, calls, maxFailures)
	}
}

// An update that already has a proof, for example from an earlier incarnation, is not part of the
// group around it.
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
		t.Errorf("rejected %d updates: %v, want only bob's unsigned update", bad, why)
	}
}
