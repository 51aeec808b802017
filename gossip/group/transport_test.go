//go:build long || race

package group_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A keyedWrapper adds keys, joining, and a problem to the transport that it wraps.
type keyedWrapper struct{ transport.Transport }

func (keyedWrapper) SetKeys([][]byte) error { return nil }

func (keyedWrapper) Join(context.Context, ...string) (int, error) { return 0, nil }

func (keyedWrapper) Problems() []transport.Problem {
	return []transport.Problem{{Kind: transport.ProblemSeed, Text: "a seed is silent"}}
}

// A group replicates through a parent with a wrapped transport, but has none of that transport's
// own features.
func TestGroupOnWrappedTransport(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{func(cfg *gossip.Config) { cfg.Transport = keyedWrapper{cfg.Transport} }}
		a := c.start("a").join("g", inMemory)
		b := c.start("b").join("g", inMemory)
		fixture.Must(t, a.m.Set(t.Context(), "k", "v"))
		fixture.Eventually(t, time.Minute, "b has the key and a link", func() bool {
			return b.m.Len() == 1 && b.Status().Links == 1
		})

		_, joinErr := a.Join(t.Context(), "b")
		_, dialErr := a.Dial(t.Context(), "b", "api")
		for call, err := range map[string]error{"Join": joinErr, "Dial": dialErr, "SetKeys": a.SetKeys(nil)} {
			if !errors.Is(err, errors.ErrUnsupported) {
				t.Errorf("%s on a group = %v, want ErrUnsupported", call, err)
			}
		}
		if problems := a.Status().Problems; len(problems) > 0 {
			t.Errorf("the group has the problems %v, want none", problems)
		}
	})
}
