//go:build long || race

package sealed_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// setKeys sets the keys "0" to n-1.
func setKeys(e editor, n int, value any) error {
	for i := range n {
		if err := e.Set(fmt.Sprint(i), value); err != nil {
			return err
		}
	}
	return nil
}

func deleteAbsentKeys(e editor, n int) {
	for i := range n {
		e.Delete(fmt.Sprint("absent ", i))
	}
}

// writesOf returns the number of updates that n has written.
func writesOf(n *gossip.Node) int { return int(n.Status().Stats.UpdatesWritten) }

// An edit that exceeds a limit leaves out unchanged values, but never a change or a delete.
func TestLargeEditWritesChanges(t *testing.T) {
	for name, test := range map[string]struct {
		keys, size, absent int
		want               int // updates, including those for the changed key and the deleted one
	}{
		"fits":            {keys: 10, size: 1, absent: 5, want: 16},
		"unchanged keys":  {keys: 2100, size: 1, absent: 5, want: 7},
		"unchanged bytes": {keys: 5, size: 1 << 19, absent: 5, want: 7},
		"many deletes":    {keys: 100, size: 1, absent: 2000, want: 2002},
	} {
		t.Run(name, func(t *testing.T) {
			withBothMaps(t, nil, func(t *testing.T, c *gossiptest.Cluster, a, b anyMap) {
				old := strings.Repeat("x", test.size)
				for i := range test.keys {
					fixture.Must(t, a.set(t.Context(), fmt.Sprint(i), old))
				}
				fixture.Must(t, a.set(t.Context(), "deleted", "v"))
				c.Agree()
				before := writesOf(c.Node("a"))
				fixture.Must(t, a.edit(func(e editor) error {
					e.Delete("deleted")
					deleteAbsentKeys(e, test.absent)
					return errors.Join(setKeys(e, test.keys, old), e.Set("0", "new"), e.Set("0", "new"))
				}))
				if got := writesOf(c.Node("a")) - before; got != test.want {
					t.Errorf("the edit wrote %d updates, want %d", got, test.want)
				}
				c.Agree()
				if b.get("0") != "new" || b.get("1") != old || b.get("deleted") != nil {
					t.Errorf("b has %.9v, %.9v, and %v, want new, the old value, and nothing", b.get("0"), b.get("1"), b.get("deleted"))
				}
			})
		})
	}
}

func TestEditWithTooManyChangesFails(t *testing.T) {
	withBothMaps(t, nil, func(t *testing.T, _ *gossiptest.Cluster, m, _ anyMap) {
		fixture.Must(t, m.set(t.Context(), "0", "v"))
		err := m.edit(func(e editor) error {
			deleteAbsentKeys(e, 1)
			return setKeys(e, 2050, "v")
		})
		if !errors.Is(err, gossip.ErrTooLarge) || m.get("1") != nil {
			t.Errorf("Edit = %v, and wrote %v; want ErrTooLarge and nothing", err, m.get("1"))
		}
	})
}

// Without its tombstone, a key that has yet to arrive would survive the edit.
func TestEditWithTooManyDeletesFails(t *testing.T) {
	withBothMaps(t, nil, func(t *testing.T, _ *gossiptest.Cluster, m, _ anyMap) {
		err := m.edit(func(e editor) error {
			deleteAbsentKeys(e, 2048)
			return e.Set("k", "v")
		})
		if !errors.Is(err, gossip.ErrTooLarge) || m.get("k") != nil {
			t.Errorf("Edit = %v, and wrote %v; want ErrTooLarge and nothing", err, m.get("k"))
		}
	})
}

// Tombstones count toward MaxBytes.
func TestEditWithDeletesBeyondQuotaFails(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var m model.Map[any]
		node := gossiptest.Start(t, "a").Node("a")
		fixture.Must(t, node.AttachWith("s", &m, gossip.SpaceConfig{MaxBytes: 1000}))
		err := m.Edit(t.Context(), func(e *model.MapEdit[any]) error {
			deleteAbsentKeys(e, 500)
			return e.Set("k", "v")
		})
		if !errors.Is(err, gossip.ErrQuota) || m.Len() != 0 {
			t.Errorf("Edit = %v, and wrote %d keys; want ErrQuota and nothing", err, m.Len())
		}
	})
}

// A value counts as unchanged even if an old key sealed it. If it is written, the current key seals it.
func TestEditAfterRotation(t *testing.T) {
	for keys, wantStale := range map[int]int{10: 0, 2100: 2099} {
		bubble.Test(t, func(t *testing.T) {
			oldKey, newKey := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
			ring, err := sealed.NewKeyring(oldKey)
			fixture.Must(t, err)
			m, err := sealed.Attach[any](gossiptest.Start(t, "a").Node("a"), "s", ring, nil)
			fixture.Must(t, err)
			for i := range keys {
				fixture.Must(t, m.Set(t.Context(), fmt.Sprint(i), "old"))
			}
			fixture.Must(t, ring.SetKeys(newKey, oldKey))
			fixture.Must(t, m.Edit(t.Context(), func(e *sealed.Edit[any]) error {
				return errors.Join(setKeys(e, keys, "old"), e.Set("0", "new"))
			}))
			stale := 0
			for range m.Stale() {
				stale++
			}
			if stale != wantStale {
				t.Errorf("%d of %d values are stale, want %d", stale, keys, wantStale)
			}
		})
	}
}
