package swim_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// renewed is a cluster of nodes with certificates, whose packet keys change when a test says so.
type renewed struct {
	t     *testing.T
	nw    network
	nodes map[string]*swim.Transport
	ticks map[string]chan time.Time
	set   func(*swim.Config)
}

func newRenewed(nw network, set func(*swim.Config)) *renewed {
	return &renewed{nw.t, nw, map[string]*swim.Transport{}, map[string]chan time.Time{}, set}
}

func (r *renewed) config(name string) swim.Config {
	cfg := r.nw.config(name)
	certified(&cfg)
	cfg.PushPullInterval = time.Hour // keys are told in packets
	if name != "a" {
		cfg.Legacy() // only such peers use packet keys
	}
	r.set(&cfg)
	r.ticks[name] = make(chan time.Time)
	cfg.RenewPacketKeys(r.ticks[name])
	for _, n := range r.nodes {
		cfg.Join = append(cfg.Join, n.Addr())
	}
	return cfg
}

func (r *renewed) start(name string) {
	r.t.Helper()
	r.nodes[name] = start(r.t, r.config(name))
	for _, n := range r.nodes {
		for other := range r.nodes {
			await(r.t, n, other, transport.Alive)
		}
	}
}

// renew gives a node a new key.
func (r *renewed) renew(name string) {
	r.t.Helper()
	n := r.nodes[name]
	old := n.PacketKey()
	r.ticks[name] <- time.Now()
	testutil.Eventually(r.t, name+" has a new key", func() bool { return n.PacketKey() != old })
}

// heard waits until all know each other's latest keys.
func (r *renewed) heard() {
	r.t.Helper()
	for _, n := range r.nodes {
		for name, other := range r.nodes {
			testutil.Eventually(r.t, "all know the key of "+name, func() bool { return n == other || n.PacketKeyOf(name) == other.PacketKey() })
		}
	}
}

// The packet keys of all nodes change again and again. No packet is lost or refused, nobody is suspected, and
// who joins just after a change can ask and be asked.
func TestPacketKeysChange(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		r := newRenewed(nw, func(*swim.Config) {})
		names := []string{"a", "b", "c"}
		for _, name := range names {
			r.start(name)
		}
		var passed atomic.Int64 // how often a datagram has gone from one node to the next
		for i, name := range names {
			from, to := r.nodes[name], names[(i+1)%len(names)]
			go func() {
				for p := range from.Receive() { // until it is closed
					passed.Add(1)
					_ = from.Send(to, transport.Datagram, p.Bytes)
				}
			}()
		}
		goesOn := func() {
			t.Helper()
			was := passed.Load()
			testutil.Eventually(t, "the datagram goes round", func() bool { return passed.Load() > was+10 })
		}
		if err := r.nodes["a"].Send("b", transport.Datagram, []byte("round and round")); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			for _, name := range names {
				r.renew(name)
				goesOn()
			}
			r.heard()
			goesOn()
			for name, n := range r.nodes {
				for _, m := range first(n.Members()) {
					if m.State != transport.Alive {
						t.Errorf("%s is %s at %s", m.Name, m.State, name)
					}
				}
			}
		}
		cfg := r.config("a")
		if tr, err := swim.Start(t.Context(), cfg); !errors.Is(err, swim.ErrNameTaken) {
			t.Errorf("a second a just after a change: %v, want ErrNameTaken", err)
			if err == nil {
				kill(tr)
			}
		}
		for name, n := range r.nodes {
			if refusals(n) > 0 {
				t.Errorf("%s has refused something: %v", name, n.Counters())
			}
		}
	})
}

// A node is away while the packet keys of others change several times. It comes back, and packets arrive in
// both directions.
func TestAwayWhilePacketKeysChange(t *testing.T) {
	t.Parallel()
	t.Run("cut off", func(t *testing.T) {
		t.Parallel()
		virtual(t, func(t *testing.T, nw network) {
			r := newRenewed(nw, func(*swim.Config) {})
			r.bringBack(func(away *swim.Transport) {
				await(t, away, "a", transport.Failed)
				r.renew("away")
			})
		})
	})
	t.Run("suspended", func(t *testing.T) { // it misses nobody
		t.Parallel()
		virtual(t, func(t *testing.T, nw network) {
			r := newRenewed(nw, func(c *swim.Config) {
				if c.Name == "away" {
					c.ProbeInterval = time.Hour
				}
			})
			r.bringBack(func(*swim.Transport) {})
		})
	})
}

// bringBack has a node miss several changes. meanwhile is called with it.
func (r *renewed) bringBack(meanwhile func(away *swim.Transport)) {
	r.t.Helper()
	for _, name := range []string{"a", "b", "away"} {
		r.start(name)
	}
	away := r.nodes["away"]
	for name, n := range r.nodes {
		n.Drop(func(addr string) bool { return name == "away" || addr == away.Addr() })
	}
	await(r.t, r.nodes["a"], "away", transport.Failed)
	for range 4 {
		r.renew("a")
		r.renew("b")
	}
	meanwhile(away)
	for _, n := range r.nodes {
		n.Drop(nil)
	}
	r.heard()
	for name, n := range r.nodes {
		for other, to := range r.nodes {
			if name != other {
				await(r.t, n, other, transport.Alive)
				r.delivers(n, other, to)
			}
		}
	}
}

// delivers sends one datagram, which must arrive.
func (r *renewed) delivers(from *swim.Transport, name string, to *swim.Transport) {
	r.t.Helper()
	msg := "from " + from.Addr()
	if err := from.Send(name, transport.Datagram, []byte(msg)); err != nil {
		r.t.Fatal(err)
	}
	select {
	case p := <-to.Receive():
		if string(p.Bytes) != msg {
			r.t.Errorf("%s got %q, want %q", name, p.Bytes, msg)
		}
	case <-time.After(testutil.Timeout):
		r.t.Fatalf("no packet arrives at %s", name)
	}
}
