package swim_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// The cluster key is rotated one node at a time: from none to one key, to another, and back to
// none. All nodes stay members, reach each other, and reject nothing.
func TestSetKeys(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		one, two := []byte("0123456789abcdef"), []byte("fedcba9876543210")
		nodes := map[string]*testNode{"a": start(t, nw.config("a"))}
		for _, name := range []string{"b", "c"} {
			nodes[name] = start(t, nw.config(name, nodes["a"].Addr()))
		}
		for _, n := range nodes {
			for name := range nodes {
				await(t, n, name, transport.Alive)
			}
		}
		for step, keys := range [][][]byte{
			{nil, one}, {one, nil}, {one},
			{one, two}, {two, one}, {two},
			{two, nil}, {nil, two}, {nil},
		} {
			for name, n := range nodes {
				if err := n.SetKeys(keys); err != nil {
					t.Fatal(err)
				}
				for other, to := range nodes {
					if other == name {
						continue
					}
					reaches(t, n, to, other)
					if err := n.parts.PushPull(to.Addr()); err != nil {
						t.Errorf("step %d: push/pull from %s to %s: %v", step, name, other, err)
					}
					for _, m := range first(to.Members()) {
						if m.State > transport.Suspect {
							t.Errorf("step %d: %s is %s at %s, want alive or suspect", step, m.Name, m.State, other)
						}
					}
				}
			}
		}
		for name, n := range nodes {
			if rejections(n) > 0 {
				t.Errorf("%s rejected traffic, want none: %v", name, n.Counters())
			}
		}
		a := nodes["a"]
		if err := a.SetKeys([][]byte{make([]byte, 15)}); err == nil {
			t.Error("SetKeys accepted a 15-byte key")
		}
		kill(a)
		if err := a.SetKeys(nil); !errors.Is(err, transport.ErrClosed) {
			t.Errorf("SetKeys after Close: %v, want ErrClosed", err)
		}
	})
}

// rotatingCluster is a cluster of nodes with certificates, whose packet keys the test rotates.
type rotatingCluster struct {
	t     *testing.T
	nw    network
	nodes map[string]*testNode
	ticks map[string]chan time.Time
	set   func(*swim.Config)
}

func newRotatingCluster(nw network, set func(*swim.Config)) *rotatingCluster {
	return &rotatingCluster{nw.t, nw, map[string]*testNode{}, map[string]chan time.Time{}, set}
}

func (r *rotatingCluster) config(name string) swim.Config {
	cfg := r.nw.config(name)
	withCertificate(&cfg)
	cfg.PushPullInterval = time.Hour // keys must spread by gossip
	if name != "a" {
		legacy(&cfg) // only such peers use packet keys
	}
	r.set(&cfg)
	r.ticks[name] = make(chan time.Time)
	testhook.HooksOf(&cfg).KeyRotations = r.ticks[name]
	for _, n := range r.nodes {
		cfg.Join = append(cfg.Join, n.Addr())
	}
	return cfg
}

func (r *rotatingCluster) start(name string) {
	r.t.Helper()
	r.nodes[name] = start(r.t, r.config(name))
	for _, n := range r.nodes {
		for other := range r.nodes {
			await(r.t, n, other, transport.Alive)
		}
	}
}

// rotate gives a node a new packet key.
func (r *rotatingCluster) rotate(name string) {
	r.t.Helper()
	n := r.nodes[name]
	old := n.parts.PacketKeys.Current()
	r.ticks[name] <- time.Now()
	testutil.Eventually(r.t, name+" has a new key", func() bool { return !bytes.Equal(n.parts.PacketKeys.Current(), old) })
}

// awaitKeys waits until all nodes know each other's current keys.
func (r *rotatingCluster) awaitKeys() {
	r.t.Helper()
	for _, n := range r.nodes {
		for name, other := range r.nodes {
			testutil.Eventually(r.t, "all know the key of "+name, func() bool {
				return n == other || bytes.Equal(n.parts.Roster.PacketKey(name), other.parts.PacketKeys.Current())
			})
		}
	}
}

// While all nodes rotate their packet keys repeatedly, no packet is lost or rejected and no node is
// suspected. A process that starts right after a rotation still detects a name conflict.
func TestPacketKeysChange(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		r := newRotatingCluster(nw, func(*swim.Config) {})
		names := []string{"a", "b", "c"}
		for _, name := range names {
			r.start(name)
		}
		var passed atomic.Int64 // hops of the datagram
		for i, name := range names {
			from, to := r.nodes[name], names[(i+1)%len(names)]
			go func() {
				for p := range from.Receive() {
					passed.Add(1)
					_ = from.Send(to, transport.Datagram, p.Bytes)
				}
			}()
		}
		wantProgress := func() {
			t.Helper()
			was := passed.Load()
			testutil.Eventually(t, "the datagram keeps circulating", func() bool { return passed.Load() > was+10 })
		}
		if err := r.nodes["a"].Send("b", transport.Datagram, []byte("round and round")); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			for _, name := range names {
				r.rotate(name)
				wantProgress()
			}
			r.awaitKeys()
			wantProgress()
			for name, n := range r.nodes {
				for _, m := range first(n.Members()) {
					if m.State != transport.Alive {
						t.Errorf("%s is %s at %s, want alive", m.Name, m.State, name)
					}
				}
			}
		}
		cfg := r.config("a")
		if tr, err := swim.Start(t.Context(), cfg); !errors.Is(err, swim.ErrNameTaken) {
			t.Errorf("Start of a second a after a rotation = %v, want ErrNameTaken", err)
			if err == nil {
				kill(tr)
			}
		}
		for name, n := range r.nodes {
			if rejections(n) > 0 {
				t.Errorf("%s rejected traffic, want none: %v", name, n.Counters())
			}
		}
	})
}

// A node is away while its peers rotate their packet keys several times. After it returns, packets
// arrive in both directions.
func TestAwayWhilePacketKeysChange(t *testing.T) {
	t.Parallel()
	t.Run("cut off", func(t *testing.T) {
		t.Parallel()
		virtual(t, func(t *testing.T, nw network) {
			r := newRotatingCluster(nw, func(*swim.Config) {})
			r.missRotations(func(away *testNode) {
				await(t, away, "a", transport.Failed)
				r.rotate("away")
			})
		})
	})
	t.Run("suspended", func(t *testing.T) { // it marks no peer as failed
		t.Parallel()
		virtual(t, func(t *testing.T, nw network) {
			r := newRotatingCluster(nw, func(c *swim.Config) {
				if c.Name == "away" {
					setProbeInterval(c, time.Hour)
				}
			})
			r.missRotations(func(*testNode) {})
		})
	})
}

// missRotations makes a node miss several rotations, calls meanwhile with it, and checks that it
// recovers.
func (r *rotatingCluster) missRotations(meanwhile func(away *testNode)) {
	r.t.Helper()
	for _, name := range []string{"a", "b", "away"} {
		r.start(name)
	}
	away := r.nodes["away"]
	for name, n := range r.nodes {
		n.block(func(addr string) bool { return name == "away" || addr == away.Addr() })
	}
	await(r.t, r.nodes["a"], "away", transport.Failed)
	for range 4 {
		r.rotate("a")
		r.rotate("b")
	}
	meanwhile(away)
	for _, n := range r.nodes {
		n.block(nil)
	}
	r.awaitKeys()
	for name, n := range r.nodes {
		for other, to := range r.nodes {
			if name != other {
				await(r.t, n, other, transport.Alive)
				r.wantDelivery(n, other, to)
			}
		}
	}
}

// wantDelivery sends one datagram, which must arrive.
func (r *rotatingCluster) wantDelivery(from *testNode, name string, to *testNode) {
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
