//go:build long || race

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A countingMap counts its keys by calling Get in Apply and Discard, as a secondary index does.
type countingMap struct {
	model.Map[string]
	keys         int
	afterDiscard []int // the count after each call of Discard
}

func (m *countingMap) count(u *model.Update, sign int) {
	if _, ok := m.Get(string(u.Key)); ok {
		m.keys += sign
	}
}

func (m *countingMap) Apply(u *model.Update) model.Effect {
	m.count(u, -1)
	defer m.count(u, +1)
	return m.Map.Apply(u)
}

func (m *countingMap) Discard(u *model.Update) {
	m.count(u, -1)
	m.Map.Discard(u)
	m.count(u, +1)
	m.afterDiscard = append(m.afterDiscard, m.keys)
}

func TestWrappedMapMissesDelete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, servers := startRightServers(t, 2)
		var m countingMap
		fixture.Must(t, c.Join("away").Attach("notes", &m))
		fixture.Must(t, servers[0].notes.Set(t.Context(), "deleted", "v"))
		fixture.Must(t, servers[0].notes.Set(t.Context(), "kept", "v"))
		c.Agree()

		c.Partition([]string{"away"})
		fixture.Must(t, servers[0].notes.Delete(t.Context(), "deleted"))
		time.Sleep(15 * time.Minute)
		fixture.Must(t, servers[0].Retire(t.Context(), "away")) // ends the reserve
		time.Sleep(time.Minute)
		c.Heal()
		c.Agree()

		fixture.Must(t, c.Node("away").Close())
		if m.keys != 1 {
			t.Errorf("the wrapper counts %d keys, want 1", m.keys)
		}
	})
}

// A clock correction takes only one key at a time out of a map.
func TestWrappedMapDuringClockCorrection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		time.Sleep(5 * time.Second) // a member that has not compared clocks with the other may adopt the fast one
		c.Partition([]string{"fast"})
		cfg := gossip.Config{Name: "fast"}
		testhook.SetClock(&cfg, skewedClock(2*time.Hour))
		var m countingMap
		fixture.Must(t, c.JoinWith(cfg).Attach("notes", &m))
		for i := range 4 {
			fixture.Must(t, m.Set(t.Context(), fmt.Sprint(i), "v"))
		}

		c.Heal()
		time.Sleep(time.Minute)

		fixture.Must(t, c.Node("fast").Close())
		if got, want := fmt.Sprint(m.afterDiscard, m.keys), "[3 3 3 3] 4"; got != want {
			t.Errorf("the counts after each Discard and at the end are %s, want %s", got, want)
		}
	})
}
