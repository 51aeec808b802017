package swim_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	nodehook "github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// defaults returns the configuration of a node on the network, with the default timeouts.
func (nw network) defaults(name string, join ...string) swim.Config {
	return nw.attach(swim.Config{Name: name, Bind: "127.0.0.1:0", Join: join})
}

// A seed that becomes reachable two seconds before JoinTimeout ends is found in time, however the
// earlier attempts failed.
func TestSeedIsFoundBeforeJoinTimeout(t *testing.T) {
	t.Parallel()
	const joinTimeout = 2 * time.Minute
	for _, how := range []string{"refused", "hanging", "undiscovered", "beside a silent seed", "with a peer"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				seed := start(t, nw.defaults("seed"))
				var reachable atomic.Bool
				cfg := nw.defaults("node", seed.Addr())
				switch how {
				case "undiscovered":
					cfg.Join, cfg.Discover = nil, func(context.Context) ([]string, error) {
						if !reachable.Load() {
							return nil, nil
						}
						return []string{seed.Addr()}, nil
					}
				case "beside a silent seed":
					cfg.Join = append(cfg.Join, nw.silent())
				case "with a peer":
					cfg.Join = append(cfg.Join, start(t, nw.defaults("peer")).Addr())
					for range 10 {
						cfg.Join = append(cfg.Join, nw.NewAddr().String())
					}
				}
				var hanging atomic.Int32
				testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
					if addr != seed.Addr() || reachable.Load() {
						return nw.Dial(ctx, addr)
					}
					if how == "hanging" {
						if n := hanging.Add(1); n > 1 {
							t.Errorf("%d dials to the seed overlap, want 1", n)
						}
						defer hanging.Add(-1)
						<-ctx.Done()
					}
					return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
				}
				tr := start(t, cfg)
				node, err := startWaiting(t, tr, joinTimeout)
				if err != nil {
					t.Fatal(err)
				}
				defer node.Close()
				time.Sleep(joinTimeout - 2*time.Second)
				reachable.Store(true)
				time.Sleep(time.Second)
				if !listsAt(tr, "seed", seed.Addr()) {
					t.Errorf("a second before JoinTimeout, members are %q, want the seed among them", liveNames(tr))
				}
			})
		})
	}
}

// startWaiting starts a node that has seeds on a transport.
func startWaiting(t *testing.T, tr *testNode, joinTimeout time.Duration) (*gossip.Node, error) {
	n, err := nodehook.StartUnchecked(t.Context(), &gossip.Config{Name: "node", Transport: tr.Transport, Join: []string{"seed"}, JoinTimeout: joinTimeout})
	node, _ := n.(*gossip.Node)
	return node, err
}

// Names that get no answer do not delay the other names of the same list, even if their number exceeds
// the limit on concurrent lookups.
func TestSlowNameInList(t *testing.T) {
	for _, source := range []string{"SRV", "Discover"} {
		t.Run(source, func(t *testing.T) {
			names := serveNames(t, netip.MustParseAddr("127.0.0.1"))
			seed := start(t, realConfig("seed"))
			port := netip.MustParseAddrPort(seed.Addr()).Port()
			records, hosts := []net.SRV{{Target: "seed.example.", Port: port}}, []string{fmt.Sprint("seed.example.:", port)}
			for i := range 18 {
				name := fmt.Sprintf("mute%d.", i)
				records, hosts = append(records, net.SRV{Target: name, Port: port}), append(hosts, name)
			}
			names.setSRV(records...)
			cfg := realConfig("node", "srv://_gossip._tcp.example.")
			if source == "Discover" {
				cfg.Join, cfg.Discover = nil, func(context.Context) ([]string, error) { return hosts, nil }
			}
			node := start(t, cfg)
			if failed := node.Counters()["joins_failed"]; failed > 0 || !listsAt(node, "seed", seed.Addr()) {
				t.Errorf("after Start, members are %q and %d lookups have failed, want the seed before any failure", liveNames(node), failed)
			}
		})
	}
}

// A node whose seed is a load balancer does not mistake its own answer for another node's, and joins
// once the balancer picks another one.
func TestSeedLeadsBack(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]func(*swim.Config){
		"plain":       func(*swim.Config) {},
		"key":         func(c *swim.Config) { c.Key = []byte("0123456789abcdef") },
		"certificate": withCertificate,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				balancer, own := nw.NewAddr().String(), nw.NewAddr().String()
				var backend atomic.Value
				backend.Store(own)
				var logs syncBuffer
				cfg, otherCfg := nw.defaults("node", balancer), nw.defaults("other")
				secure(&cfg)
				secure(&otherCfg)
				cfg.Bind, cfg.Logger = own, slog.New(slog.NewTextHandler(&logs, nil))
				testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
					if addr == balancer {
						addr = backend.Load().(string)
					}
					return nw.Dial(ctx, addr)
				}
				node, other := start(t, cfg), start(t, otherCfg)
				join := func(to string, want int) {
					t.Helper()
					backend.Store(to)
					if n, err := node.Join(t.Context(), balancer); n != want || err != nil {
						t.Errorf("Join through a balancer that picks %s = %d, %v; want %d, nil", to, n, err, want)
					}
				}
				join(own, 0)
				if failed := node.FailedSeeds(); len(failed) > 0 || node.MissesSeeds() || rejections(node) > 0 {
					t.Errorf("FailedSeeds = %v, MissesSeeds = %v, and %d rejections; want none", failed, node.MissesSeeds(), rejections(node))
				}
				if want := "all seeds are this node itself"; len(logs.lines(want)) != 1 {
					t.Errorf("the log is %q, want one line with %q", logs.bytes(), want)
				}
				backend.Store(other.Addr())
				await(t, node, "other", transport.Alive)
				join(own, 0)
				join(other.Addr(), 1)
			})
		})
	}
}

// A node waits for every machine behind a name, but not for every address.
func TestDualStackSeed(t *testing.T) {
	t.Parallel()
	const (
		own, up4, down4, noRoute4   = "127.0.0.2:1", "127.0.0.3:1", "127.0.0.4:1", "127.0.0.5:1"
		up6, down6, also6, noRoute6 = "[fd00::3]:1", "[fd00::4]:1", "[fd00::6]:1", "[fd00::5]:1"
	)
	for _, tt := range []struct {
		addrs   []string
		missing bool
	}{
		{[]string{up4, down6}, false},
		{[]string{down4, up6}, false},
		{[]string{own, down6}, false},
		{[]string{own, up4, down6, also6}, false},
		{[]string{noRoute6}, false},
		{[]string{noRoute4}, true},
		{[]string{down6}, true},
		{[]string{up4, down4}, true},
		{[]string{up4, down4, up6}, true},
		{[]string{own, down6, also6}, true},
	} {
		virtual(t, func(t *testing.T, nw network) {
			for i, at := range []string{up4, up6} {
				cfg := nw.defaults(fmt.Sprint("seed", i))
				cfg.Bind = at
				cfg.Keys = [][]byte{nil}
				start(t, cfg)
			}
			cfg := nw.defaults("node", "seeds.example")
			cfg.Bind = own
			hooks := testhook.HooksOf(&cfg)
			hooks.ResolveHost = func(context.Context, string, uint16) (list []netip.AddrPort, _ error) {
				for _, a := range tt.addrs {
					list = append(list, netip.MustParseAddrPort(a))
				}
				return list, nil
			}
			hooks.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == noRoute4 || addr == noRoute6 {
					return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ENETUNREACH)}
				}
				return nw.Dial(ctx, addr)
			}
			node := start(t, cfg)
			time.Sleep(time.Second)
			if got := node.MissesSeeds(); got != tt.missing {
				t.Errorf("a seed with the addresses %q: MissesSeeds = %v, want %v", tt.addrs, got, tt.missing)
			}
		})
	}
}
