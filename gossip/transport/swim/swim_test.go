package swim_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/internal/testenv"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/transporttest"
)

func TestMain(m *testing.M) {
	routeLookups()
	testenv.RaiseParallel()
	goleak.VerifyTestMain(m,
		// A probe ends by its own time-out, one on behalf of another node, too.
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"),
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).handleIndirectPing.func2"))
}

// fast returns the configuration of a node on real sockets. It joins and gossips quickly, but
// none of its timeouts fires during a test, and it detects no failures.
func fast(name string, join ...string) swim.Config {
	return swim.Config{
		Name: name, Bind: "127.0.0.1:0", Join: join,
		JoinInterval: 20 * time.Millisecond, JoinMax: 200 * time.Millisecond, RedialInterval: 100 * time.Millisecond,
		GossipInterval: 10 * time.Millisecond, PushPullInterval: time.Second,
		ProbeInterval: time.Hour, ProbeTimeout: testutil.Timeout,
		JoinTimeout: testutil.Timeout, DialTimeout: testutil.Timeout, TCPTimeout: testutil.Timeout, LeaveTimeout: testutil.Timeout,
	}
}

// detectFailures makes a node notice a failure within a second.
func detectFailures(cfg *swim.Config) {
	cfg.ProbeInterval, cfg.ProbeTimeout = 100*time.Millisecond, 50*time.Millisecond
}

func start(t *testing.T, cfg swim.Config) *swim.Transport {
	t.Helper()
	tr, err := swim.Start(context.Background(), cfg)
	if err != nil {
		t.Fatalf("Start(%s): %v", cfg.Name, err)
	}
	t.Cleanup(func() { kill(tr) })
	return tr
}

// kill stops a node abruptly.
func kill(tr transport.Transport) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = tr.Close(ctx)
}

// await waits until tr sees a member in a state.
func await(t *testing.T, tr transport.Transport, name string, want transport.State) transport.Member {
	t.Helper()
	deadline := time.After(testutil.Timeout)
	for {
		list, changed := tr.Members()
		for _, m := range list {
			if m.Name == name && m.State == want {
				return m
			}
		}
		select {
		case <-changed:
		case <-deadline:
			t.Fatalf("%s is not %s in %+v", name, want, list)
		}
	}
}

// reaches sends a stream message until it arrives, which it must do unchanged.
func reaches(t *testing.T, from, to transport.Transport, name string) {
	t.Helper()
	for deadline := time.After(testutil.Timeout); ; {
		_ = from.Send(name, transport.Stream, []byte("hello"))
		select {
		case p := <-to.Receive():
			if string(p.Bytes) != "hello" {
				t.Fatalf("got %q", p.Bytes)
			}
			return
		case <-time.After(50 * time.Millisecond):
		case <-deadline:
			t.Fatalf("nothing reaches %s", name)
		}
	}
}

// cluster is what the conformance suite runs on: real sockets on loopback. A
// restarted node has its old port.
type cluster struct {
	set   func(*swim.Config)
	ports map[string]port
}

func (c cluster) MaxDatagram() int { return 1200 }
func (c cluster) Queue() int       { return 256 }

func (c cluster) Start(t *testing.T, name string) transport.Transport {
	t.Helper()
	cfg := fast(name)
	c.set(&cfg)
	cfg.ReceiveQueue = 256
	cfg.Cluster = t.Name()
	if strings.HasSuffix(t.Name(), "/failure") {
		detectFailures(&cfg)
	}
	for _, p := range c.ports {
		cfg.Join = append(cfg.Join, p.tcp.Addr().String())
	}
	if _, ok := c.ports[name]; !ok {
		c.ports[name] = openPort(t)
	}
	c.ports[name].lend(&cfg)
	tr, err := swim.Start(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return tr
}

func TestConformance(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		set  func(*swim.Config)
	}{
		{"plain", func(*swim.Config) {}},
		{"encrypted", func(c *swim.Config) { c.Key = []byte("0123456789abcdef") }},
		{"certificates", certified},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			transporttest.Run(t, func(t *testing.T) transporttest.Cluster {
				t.Parallel()
				return cluster{set: tt.set, ports: map[string]port{}}
			})
		})
	}
}

// Members tell each other which messages they read.
func TestFormatIsTold(t *testing.T) {
	t.Parallel()
	older, newer := fast("older"), fast("newer")
	newer.Format = 4
	a := start(t, older)
	newer.Join = []string{a.Addr()}
	b := start(t, newer)
	if got := await(t, a, "newer", transport.Alive).Format; got != 4 {
		t.Errorf("the newer member reads format %d, want 4", got)
	}
	if got := await(t, b, "older", transport.Alive).Format; got != 0 {
		t.Errorf("the older member reads format %d, want 0", got)
	}
}
