package wire

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

func FuzzSyn(f *testing.F)    { fuzzKind(f, message.Syn) }
func FuzzAck(f *testing.F)    { fuzzKind(f, message.Ack) }
func FuzzFin(f *testing.F)    { fuzzKind(f, message.Fin) }
func FuzzPull(f *testing.F)   { fuzzKind(f, message.Pull) }
func FuzzPush(f *testing.F)   { fuzzKind(f, message.Push) }
func FuzzRepair(f *testing.F) { fuzzKind(f, message.Repair) }
func FuzzLive(f *testing.F)   { fuzzKind(f, message.Live) }

// fuzzKind starts from messages of one kind, with the shortest cluster name.
func fuzzKind(f *testing.F, k message.Kind) {
	c := New("")
	for _, m := range samples() {
		if m.Kind == k {
			f.Add(c.Encode(m))
		}
	}
	m := &message.Message{Kind: k}
	if k == message.Repair {
		m.Repair = &message.RepairStep{Phase: message.RepairHashes}
	}
	f.Add(c.Encode(m))
	f.Fuzz(func(t *testing.T, b []byte) {
		checkDecode(t, c, b)
		used := allocated(func() { _, _ = c.Decode(b) })
		// The fuzzer allocates too now and then.
		if limit := uint64(MaxGrowth*len(b) + 64<<10); used > limit {
			t.Errorf("decoding %d bytes allocated %d, limit %d", len(b), used, limit)
		}
	})
}
