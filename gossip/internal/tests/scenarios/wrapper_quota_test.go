//go:build long || race

package scenarios

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A sessionMap is a wrapper with its own type.
type sessionMap struct{ countingMap }

func (*sessionMap) Type() string { return "sessions" }

// Get takes no lock, so it would miss a key that was discarded only to measure a write.
func TestWrappedMapKeepsKeysAtQuota(t *testing.T) {
	const keys, size = 3, 20
	for name, quota := range map[string]gossip.SpaceConfig{
		"keys":  {MaxKeys: keys},
		"bytes": {MaxBytes: keys*size + size/2},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var m sessionMap
				must(t, gossiptest.Start(t, "a").Node("a").AttachWith("sessions", &m, quota))
				for i := range 3 * keys {
					must(t, m.Set(t.Context(), fmt.Sprint(i%keys), fmt.Sprintf("%0*d", size-2, i)))
				}
				if n := len(m.afterDiscard); n > 0 {
					t.Errorf("overwrites took a key out of the map %d times, want never", n)
				}

				err := m.Set(t.Context(), "new", fmt.Sprintf("%0*d", size, 0))
				if !errors.Is(err, gossip.ErrQuota) {
					t.Errorf("adding a key: got %v, want ErrQuota", err)
				}
			})
		})
	}
}

// A historyMap retains every update, although the Find that it inherits returns only the latest.
type historyMap struct{ model.Map[string] }

func (*historyMap) Type() string                       { return "history" }
func (*historyMap) Supersedes(_, _ *model.Update) bool { return false }

func (m *historyMap) Apply(u *model.Update) model.Effect {
	m.Map.Apply(u)
	return model.Effect{}
}

// A filteringMap ignores some values. The node retains those, although the Supersedes that the
// model inherits says that they replace the key's value.
type filteringMap struct{ model.Map[string] }

func (*filteringMap) Type() string { return "filtering" }

func (m *filteringMap) Apply(u *model.Update) model.Effect {
	if bytes.Contains(u.Value, []byte("ignored")) {
		return model.Effect{}
	}
	return m.Map.Apply(u)
}

func TestQuotaLimitsWrapperThatRetainsOverwrites(t *testing.T) {
	history, filtering := new(historyMap), new(filteringMap)
	for name, tt := range map[string]struct {
		wrapper model.Handle
		inner   *model.Map[string]
	}{
		"history":   {history, &history.Map},
		"filtering": {filtering, &filtering.Map},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const keys = 5
				node := gossiptest.Start(t, "a").Node("a")
				must(t, node.AttachWith("m", tt.wrapper, gossip.SpaceConfig{MaxKeys: keys}))
				must(t, tt.inner.Set(t.Context(), "k", "v"))
				for range keys - 1 {
					must(t, tt.inner.Set(t.Context(), "k", "ignored"))
				}

				if err := tt.inner.Set(t.Context(), "k", "ignored"); !errors.Is(err, gossip.ErrQuota) {
					t.Errorf("write %d: got %v, want ErrQuota", keys+1, err)
				}
			})
		})
	}
}
