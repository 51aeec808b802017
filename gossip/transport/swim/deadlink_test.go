//go:build long || race

package swim_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// natConn is a connection through a NAT, which discards its data once it has forgotten it.
type natConn struct {
	net.Conn
	isForgotten func() bool
}

func (c natConn) Write(b []byte) (int, error) {
	if c.isForgotten() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c natConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.isForgotten() {
			return n, err
		}
	}
}

// When all idle links die silently, a write arrives within about a round, and the links are
// replaced within about half a minute.
func TestIdleLinksDieSilently(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		var resets atomic.Int64 // of the NAT
		var transports []*testNode
		var data []*model.Map[string]
		var seeds []string
		for i := range 3 {
			cfg := nw.attach(swim.Config{Name: fmt.Sprint("n", i), Bind: "127.0.0.1:0", Join: seeds})
			testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				c, err := nw.Dial(ctx, addr)
				if err != nil {
					return nil, err
				}
				before := resets.Load()
				return natConn{c, func() bool { return resets.Load() != before }}, nil
			}
			tr := start(t, cfg)
			node, err := gossip.Start(t.Context(), gossip.Config{Name: cfg.Name, Transport: tr.Transport})
			if err != nil {
				t.Fatal(err)
			}
			defer node.Close()
			m := new(model.Map[string])
			if err := node.Attach("data", m); err != nil {
				t.Fatal(err)
			}
			transports = append(transports, tr)
			data = append(data, m)
			seeds = []string{transports[0].Addr()}
		}
		time.Sleep(2*time.Minute + rand.N(time.Minute))
		var before [][]transport.Link
		for _, tr := range transports {
			before = append(before, tr.Links(nil))
		}

		resets.Add(1)
		time.Sleep(3 * time.Second) // a link that has just carried a frame gets the whole timeout
		if err := data[0].Set(t.Context(), "key", "value"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4500 * time.Millisecond) // an idle node has a round every four seconds
		for i, m := range data {
			if _, ok := m.Get("key"); !ok {
				t.Errorf("at %v, node %d lacks the write", time.Now(), i)
			}
		}

		time.Sleep(25 * time.Second)
		for i, tr := range transports {
			after := tr.Links(nil)
			isOld := func(k transport.Link) bool { return slices.Contains(before[i], k) }
			if len(after) != 2 || slices.ContainsFunc(after, isOld) {
				t.Errorf("node %d has the links %+v, want replacements of %+v", i, after, before[i])
			}
		}
	})
}
