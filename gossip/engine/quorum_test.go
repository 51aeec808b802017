package engine

import (
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

// A node that never wrote still counts toward the majority after another node restarts, even if an
// earlier incarnation of it has left.
func TestVotersSurviveRestart(t *testing.T) {
	for _, tt := range []struct {
		name          string
		before, after []PeerState // the states that membership reports before and after the first restart
		left          uint64      // the epoch of the incarnation that has left
		wantMajority  bool
	}{
		{name: "member", left: 1},
		{name: "removed", left: 1, before: []PeerState{PeerFailed, PeerRemoved}},
		{name: "listed again, never heard", left: 1, after: []PeerState{PeerAlive, PeerFailed}},
		{name: "left", left: 5, before: []PeerState{PeerRemoved}, wantMajority: true},
	} {
		for _, snapshot := range []bool{false, true} {
			now := time.UnixMilli(1000)
			cfg := Config{Self: clock.Replica{Node: "a", Epoch: 1}, Codec: wire.New(""), Rand: rand.New(rand.NewSource(1)), Persist: true}
			var log []byte
			store := func(e *Engine) {
				if snapshot {
					log = new(record.Encoder).Append(nil, e.Standing())
				} else if c := e.Changes(); c != nil {
					log = new(record.Encoder).Append(log, c)
				}
			}
			start := func() *Engine {
				e, err := New(now, cfg)
				if err == nil {
					err = record.Decode(log, e.Restore)
				}
				if err != nil {
					t.Fatal(err)
				}
				e.Restored(now)
				return e
			}

			e := start()
			e.SetPeer(now, "x", PeerAlive)
			syn := &Message{
				Kind: Syn, From: clock.Replica{Node: "x", Epoch: 5}, Exchange: 1, Digest: Digest{Full: true},
				Retired: []Retirement{{Node: "x", Gone: tt.left}},
			}
			if _, err := e.Step(now, syn); err != nil {
				t.Fatal(err)
			}
			for _, states := range [][]PeerState{tt.before, tt.after} {
				for _, s := range states {
					e.SetPeer(now, "x", s)
				}
				store(e)
				e = start()
				if got := e.roster.view(now).HasMajority(); got != tt.wantMajority {
					t.Errorf("%s (snapshot: %t): majority after a restart = %t, want %t", tt.name, snapshot, got, tt.wantMajority)
				}
			}
		}
	}
}
