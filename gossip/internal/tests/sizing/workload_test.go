//go:build long

package sizing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	valueSize = 16_000
	ttl       = 30 * time.Second
	forever   = 1000 * time.Hour
)

var value = make([]byte, valueSize)

func newMap() model.Handle { return new(model.Map[[]byte]) }

func (c *cluster) mapOf(name string) *model.Map[[]byte] {
	return c.nodes[name].model.(*model.Map[[]byte])
}

func (c *cluster) sizeOf(key string) int { return len(key) + valueSize + c.rule.Types["Map"].Item }

// A load is a workload in which the nodes a and b write to a map.
type load struct {
	keys       int // permanent keys
	overwrites int // of permanent keys, per second
	sessions   int // new keys with a TTL, per second
}

var (
	// With busy, the writes are the largest term of the rule.
	busy = load{keys: 50, overwrites: 1, sessions: 6}
	// With large, the data is the largest term.
	large = load{keys: 1000, overwrites: 2, sessions: 2}
	// With overwriting, little data expires.
	overwriting = load{keys: 50, overwrites: 6, sessions: 1}
)

func permanentKey(i int) string { return fmt.Sprint("key/", i) }

// begin starts the nodes a and b, writes the permanent keys, and sets the workload.
func (c *cluster) begin(l load, opts ...fixture.Option) {
	ctx := c.t.Context()
	c.newModel = newMap
	c.start("a", opts...)
	c.start("b", opts...)
	for i := range l.keys {
		fixture.Must(c.t, c.mapOf("a").Set(ctx, permanentKey(i), value))
		c.ledger.Add(c.sizeOf(permanentKey(i)), forever)
	}
	time.Sleep(time.Minute)
	c.ledger.ResetWrites()
	c.workload = func() {
		writer := []string{"a", "b"}[c.seconds%2]
		for i := range l.overwrites {
			key := permanentKey((c.seconds*l.overwrites + i) % l.keys)
			fixture.Must(c.t, c.mapOf(writer).Set(ctx, key, value))
			c.ledger.Write(c.sizeOf(key))
		}
		for i := range l.sessions {
			fixture.Must(c.t, c.writeSession(ctx, writer, i))
		}
	}
}

func (c *cluster) writeSession(ctx context.Context, writer string, i int) error {
	key := fmt.Sprint("session/", writer, "/", c.seconds, "/", i)
	if err := c.mapOf(writer).SetTTL(ctx, key, value, ttl); err != nil {
		return err
	}
	c.ledger.Add(c.sizeOf(key)+c.rule.TTL, ttl)
	return nil
}

// addWriter makes another node write sessions, as far as flow control allows.
func (c *cluster) addWriter(name string, perSecond int) {
	others := c.workload
	c.workload = func() {
		others()
		for i := range perSecond {
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Millisecond)
			err := c.writeSession(ctx, name, i)
			cancel()
			if !errors.Is(err, gossip.ErrThrottled) {
				fixture.Must(c.t, err)
			}
		}
	}
}
