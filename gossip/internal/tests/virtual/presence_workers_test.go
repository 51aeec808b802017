//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startSeeds starts three nodes that attach no space, and whose names sort before those of workers.
func startSeeds(t *testing.T) (network *memnet.Network, last *registrant) {
	t.Helper()
	network = memnet.New(memnet.Config{DetectAfter: testDetect})
	for _, name := range []string{"a", "b", "c"} {
		last = startRegistrant(t, network, name)
	}
	time.Sleep(settleTime)
	return network, last
}

func startWorker(t *testing.T, network *memnet.Network, i int, cfg gossip.SpaceConfig) *registrant {
	t.Helper()
	worker := startRegistrant(t, network, fmt.Sprint("worker-", i))
	fixture.Must(t, worker.Synced(t.Context()))
	return worker.attach(cfg)
}

// Each worker frees the values of its predecessors, although it lives for only a moment.
func TestShortLivedWorkersFreePresence(t *testing.T) {
	for _, ending := range []string{"leave", "crash"} {
		t.Run(ending, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network, _ := startSeeds(t)
				for i := range 4 {
					worker := startWorker(t, network, i, gossip.SpaceConfig{})
					worker.set("busy", "j", "k")
					time.Sleep(100 * time.Millisecond)
					worker.retains(3)
					if ending == "leave" {
						fixture.Must(t, worker.Leave(t.Context()))
						time.Sleep(time.Second)
					} else {
						fixture.Must(t, worker.Close())
						time.Sleep(testRemoveAfter + settleTime)
					}
				}
			})
		})
	}
}

func TestHiddenEntriesFillQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, _ := startSeeds(t)
		quota := gossip.SpaceConfig{MaxKeys: 1}
		crashed := startWorker(t, network, 1, quota)
		crashed.set("busy", "k")
		err := crashed.entries.Set(t.Context(), "j", "busy")
		if !errors.Is(err, gossip.ErrQuota) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("with only visible entries: got %v, want a plain ErrQuota", err)
		}
		time.Sleep(settleTime)
		fixture.Must(t, crashed.Close())
		time.Sleep(settleTime)

		early := startWorker(t, network, 2, quota)
		for _, err := range []error{early.role.Set(t.Context(), "busy"), early.entries.TrySet(t.Context(), "k", "busy")} {
			if !errors.Is(err, gossip.ErrQuota) || !strings.Contains(err.Error(), "hidden entries (1)") {
				t.Errorf("before RemoveAfter: got %v, want an ErrQuota that counts the hidden entries", err)
			}
		}
		fixture.Must(t, early.Leave(t.Context()))
		time.Sleep(testRemoveAfter)

		late := startWorker(t, network, 3, quota)
		late.set("busy", "k") // before the first maintenance pass
		late.retains(2)
	})
}

func TestLeaveReportsNoLostPresence(t *testing.T) {
	for _, tt := range []struct {
		name    string
		relays  bool // the last node has attached no space
		writes  bool // the crashed node wrote a key of a Map
		deletes bool // and deleted it, long enough ago for collection
		want    string
	}{
		{name: "only presence"},
		{name: "relayed presence", relays: true},
		{name: "a key", writes: true, want: ": 1 keys"},
		{name: "a collected delete", writes: true, deletes: true, want: "deleted keys may return"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network := memnet.New(memnet.Config{DetectAfter: testDetect})
				crashed := startWorker(t, network, 1, gossip.SpaceConfig{})
				crashed.set("busy", "j", "k")
				var data model.Map[string]
				if tt.writes {
					fixture.Must(t, crashed.Attach("data", &data))
					fixture.Must(t, data.Set(t.Context(), "k", "v"))
				}
				if tt.deletes {
					fixture.Must(t, data.Delete(t.Context(), "k"))
					time.Sleep(3 * testRemoveAfter)
				}
				last := startRegistrant(t, network, "last")
				if !tt.relays {
					last.attach(gossip.SpaceConfig{}).set("busy", "k")
				}
				time.Sleep(settleTime)
				fixture.Must(t, crashed.Close())
				time.Sleep(settleTime)

				err := last.Leave(t.Context())
				if tt.want == "" {
					fixture.Must(t, err)
				} else if !errors.Is(err, gossip.ErrNotHandedOver) || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want ErrNotHandedOver with %q", err, tt.want)
				}
			})
		})
	}
}
