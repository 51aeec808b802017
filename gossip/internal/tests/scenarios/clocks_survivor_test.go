//go:build long || race

package scenarios

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A lastVoter is a node that becomes a majority by itself, while two members are cut off.
type lastVoter struct {
	*clockNode
	cluster *gossiptest.Cluster
	cfg     gossip.Config
	away    []*clockNode // the members that are cut off and excluded
	near    []*clockNode // the members that have helped to exclude them
}

func startLastVoter(t *testing.T, ttl time.Duration) *lastVoter {
	c, servers := startRightServers(t, 4)
	v := &lastVoter{cluster: c, away: servers[:2], near: servers[2:]}
	v.cfg = gossip.Config{Name: "last", Dir: t.TempDir()}
	v.clockNode = joinWithClock(t, c, v.cfg, 0)
	v.addSessions(ttl)
	c.Agree()

	c.Partition([]string{"server0", "server1"}, []string{"server2", "server3", "last"})
	time.Sleep(time.Minute)
	return v
}

func (v *lastVoter) dismissOthers() {
	for _, n := range v.near {
		fixture.Must(v.t, n.Leave(v.t.Context()))
	}
}

func (v *lastVoter) restart(ahead time.Duration) {
	fixture.Must(v.t, v.Close())
	v.clockNode = joinWithClock(v.t, v.cluster, v.cfg, ahead)
	time.Sleep(20 * time.Second)
}

// The excluded members return within RemoveAfter, and outvote the fast clock.
func TestFastLastVoterErasesNothing(t *testing.T) {
	const day = 24 * time.Hour
	for name, isolate := range map[string]func(*lastVoter){
		"others leave after the restart": func(v *lastVoter) {
			v.restart(day)
			v.dismissOthers()
		},
		"others leave before the restart": func(v *lastVoter) {
			v.dismissOthers()
			v.restart(day)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := startLastVoter(t, time.Hour)
				v.cfg.DeadMargin = 1 // early collection must wait too
				isolate(v)
				time.Sleep(2 * time.Minute)

				v.cluster.Heal()
				time.Sleep(2 * time.Minute)
				v.restart(0)

				v.wantSessions(clockSessions)
				for _, n := range v.away {
					n.wantSessions(clockSessions)
				}
			})
		})
	}
}

func TestLastVoterCollectsOnceMembersAreGone(t *testing.T) {
	for name, giveUp := range map[string]func(*lastVoter){
		"removed": func(*lastVoter) { time.Sleep(10 * time.Minute) },
		"retired": func(v *lastVoter) {
			fixture.Must(v.t, v.Retire(v.t.Context(), "server0"))
			fixture.Must(v.t, v.Retire(v.t.Context(), "server1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := startLastVoter(t, 20*time.Minute)
				v.dismissOthers()
				fixture.Must(t, v.Close())
				time.Sleep(20 * time.Minute) // the node cannot tell this from a fast clock
				v.clockNode = joinWithClock(t, v.cluster, v.cfg, 0)

				giveUp(v)
				time.Sleep(2 * time.Minute)
				v.wantCollected(clockSessions)
			})
		})
	}
}

// With a right clock, the missing members must not keep a node from collecting early.
func TestLastVoterCollectsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := startLastVoter(t, 2*time.Minute)
		v.cfg.DeadMargin = 1
		v.restart(0)
		v.dismissOthers()
		time.Sleep(90 * time.Second)
		v.wantCollected(clockSessions)

		v.addSessions(time.Minute)
		v.restart(0)
		time.Sleep(90 * time.Second)
		v.wantCollected(clockSessions)
	})
}
