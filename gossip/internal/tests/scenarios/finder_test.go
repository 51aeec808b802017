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

// lastHour retains the latest update of each key, unless any other update is an hour later.
type lastHour struct {
	host  model.Host
	byKey map[string]*model.Update
}

func (m *lastHour) Bind(host model.Host) error {
	m.host = host
	m.byKey = map[string]*model.Update{}
	return nil
}

func (m *lastHour) Find(key []byte) *model.Update { return m.byKey[string(key)] }

func (m *lastHour) Discard(u *model.Update) { delete(m.byKey, string(u.Key)) }

func (m *lastHour) Supersedes(a, b *model.Update) bool {
	if string(a.Key) != string(b.Key) {
		return a.Time > b.Time.Add(time.Hour)
	}
	return a.Time > b.Time || (a.Time == b.Time && a.Dot.Compare(b.Dot) > 0)
}

func (m *lastHour) Apply(u *model.Update) (effect model.Effect) {
	for _, old := range m.byKey {
		if m.Supersedes(old, u) {
			return model.Effect{Redundant: true}
		}
	}

	for _, old := range m.byKey {
		if m.Supersedes(u, old) {
			effect.Superseded = append(effect.Superseded, old)
			m.Discard(old)
		}
	}
	m.byKey[string(u.Key)] = u
	return effect
}

// In a clock correction, an original must not supersede the copy of another key.
func TestFinderDuringClockCorrection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 4
		c := gossiptest.Start(t, "a", "b")
		c.Partition([]string{"fast"})
		cfg := gossip.Config{Name: "fast"}
		testhook.SetClock(&cfg, skewedClock(2*time.Hour))
		var writer, reader lastHour
		fixture.Must(t, c.JoinWith(cfg).Attach("readings", &writer))
		fixture.Must(t, c.Node("a").Attach("readings", &reader))
		for i := range keys {
			fixture.Must(t, writer.host.Write(t.Context(), true, func(tx *model.Tx) error {
				tx.Put(model.Draft{Key: fmt.Append(nil, i)})
				return nil
			}))
		}

		c.Heal()
		time.Sleep(time.Minute)

		defer reader.host.RUnlock(reader.host.RLock())
		if got := len(reader.byKey); got != keys {
			t.Errorf("a peer has %d keys, want %d", got, keys)
		}
	})
}
