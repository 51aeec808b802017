//go:build long

package random

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// A client uses all servers that are synced, including those that are cut off.
type client struct {
	d      *deployment
	rand   *rand.Rand
	serial int
	live   []string // the keys that it has set, and not deleted
	paused bool     // it only probes

	changesRows bool
	near, far   side
	revokedAt   map[row]time.Time // when each row last got a short TTL
	endings     map[row]string    // the receipts of the near side's changes that ended rows of the far side
}

func newClient(d *deployment, seed uint64) *client {
	return &client{d: d, rand: rand.New(rand.NewPCG(seed, 4)), revokedAt: map[row]time.Time{}, endings: map[row]string{}}
}

// forgetRows ends the client's use of the current rows.
func (c *client) forgetRows() {
	c.near = side{}
	c.far = side{}
	clear(c.revokedAt)
	clear(c.endings)
}

// step makes one second's calls.
func (c *client) step() {
	servers := c.d.in(serving)
	if len(servers) == 0 {
		return
	}
	c.probe(servers)
	if c.paused {
		return
	}

	if c.changesRows {
		c.changeRows()
	}
	if len(c.live) > 10 {
		c.delete(c.pickServer(servers), pick(c.rand, c.live))
	}
	key := c.newKey("k")
	if c.set(c.pickServer(servers), key) {
		c.live = append(c.live, key)
	}
	c.setTTL(c.pickServer(servers), "token")
}

// pickServer gives each island the same share of the calls, however small it is.
func (c *client) pickServer(servers []*server) *server {
	var islands []*island
	for _, s := range servers {
		if !slices.Contains(islands, s.island) {
			islands = append(islands, s.island)
		}
	}
	chosen := pick(c.rand, islands)
	return pick(c.rand, slices.DeleteFunc(slices.Clone(servers), func(s *server) bool { return s.island != chosen }))
}

func (c *client) newKey(prefix string) string {
	c.serial++
	return fmt.Sprint(prefix, c.serial)
}

// write makes a call that must succeed, and reports whether it did.
func (c *client) write(node string, call func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	err := call(ctx)
	if err != nil {
		c.d.oracle.failf(failedCall, "a write on %s: %v", node, err)
	}
	return err == nil
}

func (c *client) set(s *server, key string) bool {
	ok := c.write(s.String(), func(ctx context.Context) error { return s.data.Set(ctx, key, "v") })
	if ok {
		c.d.oracle.onSet(key)
		c.trace("%s sets %s", s, key)
	}
	return ok
}

func (c *client) setTTL(s *server, value string) {
	key := c.newKey("session")
	c.write(s.String(), func(ctx context.Context) error { return s.data.SetTTL(ctx, key, value, 10*time.Second) })
}

func (c *client) delete(s *server, key string) {
	c.live = slices.DeleteFunc(c.live, func(k string) bool { return k == key })
	c.d.oracle.onDelete(s, key, s.shows(key))
	c.trace("%s deletes %s", s, key)
	if c.write(s.String(), func(ctx context.Context) error { return s.data.Delete(ctx, key) }) {
		c.set(s, receiptOf(key))
	}
}

func (c *client) trace(format string, args ...any) {
	if *historyFlag {
		c.d.history.notef("  "+format, args...)
	}
}

// burst writes more than Config.DeadMargin of values that soon expire.
func (c *client) burst(s *server) {
	c.d.history.notef("%s writes a burst of values with a TTL", s)
	c.d.oracle.onBurst()
	for range 6 {
		c.setTTL(s, strings.Repeat("x", 200_000))
	}
}

// probe writes a new key on one server. It then calls Confirm there, and Await on another server.
// The calls run at the same time, because each would give the write time to arrive for the other.
func (c *client) probe(servers []*server) {
	pair := some(c.rand, servers, 2)
	if len(pair) < 2 {
		return
	}
	writer, reader := pair[0], pair[1]
	key := c.newKey("probe")
	if !c.write(writer.String(), func(ctx context.Context) error { return writer.data.SetTTL(ctx, key, key, 2*callTimeout) }) {
		return
	}

	p := c.d.oracle.beginProbe(key, writer, reader)
	token := writer.node.Token()
	c.d.background(func() func() {
		err := await(reader, token)
		value, _ := reader.data.Get(key)
		return func() { c.d.oracle.onAwait(p, err, value == key) }
	})

	copies := pick(c.rand, []gossip.Copies{gossip.Majority, gossip.Majority, 2})
	c.d.background(func() func() {
		err := confirm(writer, copies)
		return func() { c.d.oracle.onConfirm(p, copies, err) }
	})
}

func confirm(s *server, copies gossip.Copies) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	return s.node.Confirm(ctx, copies)
}

func await(s *server, token string) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	return s.node.Await(ctx, token)
}
