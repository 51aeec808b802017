package wire

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// pushWithProofs returns a message with updates that have these proofs.
func pushWithProofs(proofs ...[]byte) *message.Message {
	r := clock.Replica{Node: "r", Epoch: 1}
	b := message.Batch{Replica: r, Through: clock.Version(len(proofs))}
	for i, proof := range proofs {
		u := &model.Update{Dot: clock.Dot{Replica: r, Version: clock.Version(i) + 1}, Space: "s", Key: fmt.Append(nil, "key ", i)}
		u.SetValue(slices.Concat([]byte("value"), proof), len(proof))
		b.Updates = append(b.Updates, u)
	}
	return &message.Message{Format: message.FormatProofs, Kind: message.Push, From: r, Batches: []message.Batch{b}}
}

// Proofs mostly end as the one before does, and then the end goes once.
func TestProofSuffixIsEncodedOnce(t *testing.T) {
	t.Parallel()
	suffix := bytes.Repeat([]byte("signature"), 20)
	var proofs [][]byte
	for i := range 100 {
		proofs = append(proofs, fmt.Appendf(nil, "place %2d%s", i, suffix))
	}
	c := New("test")
	b := c.Encode(pushWithProofs(proofs...))
	if limit := 100 * 40; len(b) > limit {
		t.Errorf("%d bytes, want %d at most", len(b), limit)
	}
	d := c.Decoder()
	for _, decode := range []func([]byte) (*message.Message, error){c.Decode, d.Decode, d.Decode} {
		m, err := decode(b)
		if err != nil {
			t.Fatal(err)
		}
		for i, u := range m.Batches[0].Updates {
			if string(u.Value) != "value" || !bytes.Equal(u.Proof(), proofs[i]) {
				t.Fatalf("update %d has the value %q and the proof %q", i, u.Value, u.Proof())
			}
		}
	}
}

// A short message does not take much memory, whatever it says of its proofs; one that is honest is written so
// that it can be read.
func TestManyLongProofs(t *testing.T) {
	t.Parallel()
	proofs := slices.Repeat([][]byte{make([]byte, model.MaxProof)}, 300)
	c := New("test")
	b := c.Encode(pushWithProofs(proofs...))
	m, err := c.Decode(b)
	if err != nil || len(m.Batches[0].Updates[299].Proof()) != model.MaxProof || c.Size(m) != len(b) {
		t.Fatalf("%d bytes: %v", len(b), err)
	}
	r := &reader{b: c.Encode(pushWithProofs(proofs[:2]...))}
	r.run.expanded = maxExpanded
	if m, err := c.decode(r, new(message.Message)); !errors.Is(err, ErrMalformed) {
		t.Errorf("got %v, %v beyond the limit", m, err)
	}
}

// numberedProofs makes proofs that differ at their beginning.
type numberedProofs struct{}

func (numberedProofs) AppendProof(b []byte, number int) []byte {
	return fmt.Appendf(b, "%08d of many", number)
}

// Updates that share their proofs are written as those that each have their own, and measured so.
func TestSharedProofs(t *testing.T) {
	t.Parallel()
	const n = 20
	all := &model.Proofs{Size: 16, Maker: numberedProofs{}}
	var proofs [][]byte
	for i := range n {
		proofs = append(proofs, all.Maker.AppendProof(nil, i))
	}
	c := New("test")
	own, shared := pushWithProofs(proofs...), pushWithProofs(proofs...)
	for i, u := range shared.Batches[0].Updates {
		u.ShareProofs(all, i)
	}
	want := c.Encode(own)
	if got := c.Encode(shared); !bytes.Equal(got, want) || c.Size(shared) != len(want) {
		t.Errorf("encoded to %d bytes, said to be %d, want the %d bytes of those with their own", len(got), c.Size(shared), len(want))
	}
	empty := *shared
	empty.Batches = nil
	sizer, size := c.Sizer(&empty), 0
	sizer.Begin(&shared.Batches[0])
	for i, u := range shared.Batches[0].Updates {
		sizer.Add(shared.Batches[0].Updates[n-1-i])
		sizer.Undo()
		size = sizer.Add(u)
	}
	if size != len(want) {
		t.Errorf("measured %d bytes, one update after the other, want %d", size, len(want))
	}
}

// countingProver proves updates of replica r by saying how many there are.
type countingProver struct{}

func (countingProver) Proves(u *model.Update) bool { return u.Replica.Node == "r" }
func (countingProver) Size() int                   { return 10 }
func (countingProver) Prove(all []*model.Update) []byte {
	return fmt.Append(nil, "all ", len(all))
}

// Updates that are proved when they are encoded have one proof for up to message.MaxProved of them. Those that have one are
// not proved again.
func TestProver(t *testing.T) {
	t.Parallel()
	proofs := make([][]byte, 2*message.MaxProved+7)
	proofs[3] = []byte("old")
	m := pushWithProofs(proofs...)
	c := New("test").With(countingProver{})
	b := c.Encode(m)
	if size := c.Size(m); size < len(b) || size > len(b)+3*(countingProver{}).Size() {
		t.Errorf("measured %d bytes of %d", size, len(b))
	}
	got, err := c.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	for i, u := range got.Batches[0].Updates {
		want := map[int]string{0: "all 1024", 3: "old", message.MaxProved + 1: "all 1024", 2*message.MaxProved + 1: "all 6"}[i]
		if string(u.Proof()) != want || string(u.Value) != "value" {
			t.Errorf("update %d has the proof %q, want %q", i, u.Proof(), want)
		}
	}
}
