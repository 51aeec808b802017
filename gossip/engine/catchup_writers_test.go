//go:build long

package engine_test

import (
	"runtime"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// longChain returns a batch for each writer, in which every update depends on the one before it.
// Groups of three writers take turns, and some of their updates overwrite others.
func longChain(writers []clock.Replica, each int) []message.Batch {
	batches := make([]message.Batch, len(writers))
	var last *model.Update
	for i := range len(writers) * each {
		w := len(writers) - 1 - (i/(3*each)*3 + i%3)
		b := &batches[w]
		b.Replica = writers[w]
		b.Through++
		u := updateOf(b.Replica, b.Through, keyNumbered(i))
		u.Time = clock.TimestampOf(startTime) + clock.Timestamp(i)
		if i%7 == 0 {
			u.Key = []byte("hot")
		}
		if last != nil {
			dependOn(u, last)
		}
		b.Updates = append(b.Updates, u)
		last = u
	}
	return batches
}

// receiveInOrder adds the batches of m to have, and fails if they leave a gap or lack a dependency.
func receiveInOrder(t *testing.T, have map[clock.Replica]clock.Version, m *message.Message) {
	t.Helper()
	for _, b := range m.Batches {
		if b.From != have[b.Replica] {
			t.Fatalf("a batch of %v starts after version %d, want %d", b.Replica, b.From, have[b.Replica])
		}
		have[b.Replica] = b.Through
	}
	for _, b := range m.Batches {
		for _, u := range b.Updates {
			for _, d := range u.Deps.All() {
				if have[d.Replica] < d.Version {
					t.Fatalf("%v was sent before %v", u.Dot, d)
				}
			}
		}
	}
}

func allocatedBytes() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// Updates of thousands of writers follow their dependencies, although the sender does not examine
// every writer for each message. The test is not parallel, because it counts allocated bytes.
func TestCatchUpOfManyDependentWriters(t *testing.T) {
	const each, grant, maxBytesPerUpdate = 6, 16 << 10, 9000
	writers := replicas(3000)
	for name, isResync := range map[string]bool{"logs": false, "snapshot": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 1, engine.Config{Window: 1 << 20})
			n := w.nodes[0]
			n.e.SetPeer(w.now, "peer", engine.PeerAlive)
			inject(t, w, n, newMessage(message.Push, 1, longChain(writers, each)...))
			request := syn(2)
			request.SetRequestsResync(isResync)
			inject(t, w, n, request)

			pull := catchUpPull(2, grant)
			for _, r := range writers {
				pull.Digest.Entries = append(pull.Digest.Entries, entry(r, 0))
			}
			have := map[clock.Replica]clock.Version{}
			before := allocatedBytes()
			for more := true; more; pull = catchUpPull(2, pull.Credit+grant) {
				pull.To = n.e.Self().Epoch
				out, err := n.e.Step(w.now, pull)
				if err != nil || len(out.Send) != 1 {
					t.Fatalf("a PULL got %d replies and the error %v, want one reply", len(out.Send), err)
				}
				receiveInOrder(t, have, out.Send[0].Message)
				more = out.Send[0].Message.HasMore()

				// Supersede an update that is about to be sent.
				next := draft(keyNumbered(len(have)*each+100), "new")
				if _, err := n.e.Write(w.now, "s", []model.Draft{next}); err != nil {
					t.Fatal(err)
				}
			}
			perUpdate := (allocatedBytes() - before) / uint64(len(writers)*each)

			for _, r := range writers {
				if have[r] != each {
					t.Fatalf("received %d versions of %v, want %d", have[r], r, each)
				}
			}
			if perUpdate > maxBytesPerUpdate {
				t.Errorf("allocated %d bytes for each update, want at most %d", perUpdate, maxBytesPerUpdate)
			}
		})
	}
}
