package updates

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkHash hashes an update with a 20-byte key and a 100-byte value. Each write computes both
// hashes for the new update, and the member hash for the one that it supersedes.
func BenchmarkHash(b *testing.B) {
	h := NewHasher("bench")
	u := &model.Update{
		Dot: clock.Dot{Replica: clock.Replica{Node: "node-1", Epoch: 1}}, Time: 1, Space: "bench",
		Key: make([]byte, 20), Value: make([]byte, 100),
	}
	var content uint64
	b.Run("content", func(b *testing.B) {
		for b.Loop() {
			u.Time++
			content += h.Content(u)
		}
	})
	b.Run("member", func(b *testing.B) {
		for b.Loop() {
			u.Version++
			content += h.Member(u.Dot, content).Lo
		}
	})
}
