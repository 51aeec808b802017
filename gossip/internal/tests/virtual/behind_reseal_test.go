//go:build long || race

package virtual

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Reseal does not undo a write that the node is still fetching, even if the catch-up is interrupted.
func TestResealDuringCatchUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		net := slowNetwork(20 * time.Millisecond)
		oldKey, newKey := bytes.Repeat([]byte("o"), 32), bytes.Repeat([]byte("n"), 32)
		keys, err := sealed.NewKeyring(oldKey)
		fixture.Must(t, err)
		a := fixture.Start(t, net, "a", smallWindow)
		b := fixture.Start(t, net, "b", smallWindow)
		onA, err := sealed.Attach[string](a.Node, "secrets", keys, nil)
		fixture.Must(t, err)
		onB, err := sealed.Attach[string](b.Node, "secrets", keys, nil)
		fixture.Must(t, err)
		fixture.Must(t, errors.Join(onA.Set(ctx, "k", "revoked"), a.Confirm(ctx, 2), b.Synced(ctx)))

		net.Partition([]string{"b"})
		for i := range 100 {
			a.Set(t, fmt.Sprint(i), strings.Repeat("v", 2000))
		}
		fixture.Must(t, errors.Join(onA.Set(ctx, "k", "current"), keys.SetKeys(newKey, oldKey)))
		net.SetBandwidth("b", 200_000)
		net.Heal()
		fixture.Eventually(t, time.Minute, "b is catching up", func() bool { return b.Status().CatchUp.Have > 0 })

		net.SetLink("a", "b", memnet.Faults{Loss: 1, Streams: true})
		if err := onB.Reseal(within(t, time.Hour), "k"); !errors.Is(err, gossip.ErrStalled) {
			t.Errorf("Reseal during the interruption = %v, want ErrStalled", err)
		}
		net.ResetLink("a", "b")
		fixture.Must(t, onB.Reseal(within(t, time.Hour), "k"))
		fixture.Eventually(t, time.Minute, "the nodes agree", fixture.Agree(a, b))
		if got, _, err := onA.Get("k"); got != "current" {
			t.Errorf(`Get = %q, %v; want "current"`, got, err)
		}
		for key := range onA.Stale() {
			t.Errorf("%q was not resealed", key)
		}
	})
}
