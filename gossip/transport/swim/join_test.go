package swim_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/oserr"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// A node joins its seed however the seed is written. A seed without a port uses the node's own
// port, so in those cases the two nodes have different IP addresses.
func TestJoinForms(t *testing.T) {
	t.Parallel()
	const v4, v6 = "127.0.0.1", "::1"
	hosts := []string{v4}
	if l, err := net.Listen("tcp", "[::1]:0"); err == nil {
		_ = l.Close()
		hosts = append(hosts, v6)
	}
	for _, tt := range []struct{ seedAt, nodeAt, join string }{
		{v4, v4, "127.0.0.1:PORT"},
		{v4, v4, "localhost:PORT"},
		{v4, v4, " 127.0.0.1:PORT"}, // as from a list that was split at commas
		{v4, v4, ":PORT"},
		{v6, v6, ":PORT"},
		{v6, v6, "[::1]:PORT"},
		{v6, v6, "[::1%lo]:PORT"}, // the zone is ignored
		{v6, v4, "[::1]"},
		{v6, v4, "[::1]:0"},
		{v6, v4, "::1"},
		{v4, v6, "127.0.0.1"},
		{v4, v6, "localhost"},
	} {
		t.Run(tt.join, func(t *testing.T) {
			t.Parallel()
			if !slices.Contains(hosts, tt.seedAt) || !slices.Contains(hosts, tt.nodeAt) {
				t.Skip("this machine has no IPv6") // containers often have none
			}
			ports := openPorts(t, hosts...) // some forms resolve to both hosts
			seed, node := realConfig("seed"), realConfig("node", strings.ReplaceAll(tt.join, "PORT", ports[v4].number()))
			ports[tt.seedAt].lend(&seed)
			if tt.seedAt == tt.nodeAt {
				node.Bind = net.JoinHostPort(tt.nodeAt, "0")
			} else {
				ports[tt.nodeAt].lend(&node)
			}
			a := start(t, seed)
			b := start(t, node)
			await(t, b, "seed", transport.Alive)
			await(t, a, "node", transport.Alive)
			reaches(t, a, b, "node")
			reaches(t, b, a, "seed")
		})
	}
}

// A seed's name is resolved again for each attempt. At first it has only a link-local address,
// which is unusable.
func TestSeedIsResolvedAgain(t *testing.T) {
	names := serveNames(t, netip.MustParseAddr("fe80::1"))
	seed := start(t, realConfig("seed"))
	cfg := realConfig("node", "seed.example:"+strconv.Itoa(int(netip.MustParseAddrPort(seed.Addr()).Port())))
	node := start(t, cfg)
	testutil.Eventually(t, "an attempt fails", func() bool { return node.Counters()["joins_failed"] > 0 })
	if n := node.Counters()["tcp_bytes_out"]; n > 0 {
		t.Errorf("sent %d bytes to a link-local address, want none", n)
	}
	names.set(netip.MustParseAddr("127.0.0.1"))
	await(t, node, "seed", transport.Alive)
}

func TestSeedStartsLater(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		seed := nw.NewAddr().String()
		a := start(t, nw.config("a", seed, nw.NewAddr().String()))
		if list, _ := a.Members(); len(list) != 1 || !list[0].Self || list[0].Addr != a.Addr() {
			t.Fatalf("alone: members %+v, want itself", list)
		}
		cfg := nw.config("b")
		cfg.Bind = seed
		b := start(t, cfg)
		await(t, a, "b", transport.Alive)
		await(t, b, "a", transport.Alive)
	})
}

// Start returns after JoinTimeout if a seed never answers.
func TestStartWithDeadSeeds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a", nw.silent(), nw.NewAddr().String())
		cfg.JoinTimeout, cfg.TCPTimeout = 200*time.Millisecond, 30*time.Second
		begin := time.Now()
		a := start(t, cfg)
		if took := time.Since(begin); took < cfg.JoinTimeout || took > cfg.JoinTimeout+10*time.Millisecond {
			t.Errorf("Start took %v, want JoinTimeout, %v", took, cfg.JoinTimeout)
		}
		b := start(t, nw.config("b", a.Addr()))
		reaches(t, b, a, "a")
	})
}

// A node does not dial its own address if that is among its seeds.
func TestJoiningOneself(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		addr := nw.NewAddr().String()
		cfg := nw.config("a", addr)
		cfg.Bind = addr
		a := start(t, cfg)
		if list, _ := a.Members(); len(list) != 1 {
			t.Errorf("members %+v, want itself", list)
		}
		if c := a.Counters(); c["tcp_bytes_out"] != 0 {
			t.Errorf("the node dialed itself: %v", c)
		}
	})
}

// Two nodes are partitioned until memberlist has forgotten the peer on both sides, and find each
// other afterward. In one case the transport has forgotten it too, and b's seed reunites them. In
// the other, a third node introduced them, and they have no seeds but remember each other.
func TestLongPartitionHeals(t *testing.T) {
	t.Parallel()
	for _, seeds := range []bool{true, false} {
		t.Run(map[bool]string{true: "by seeds", false: "by memory"}[seeds], func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				cfg := nw.config("a")
				cfg.GossipToTheDead = time.Millisecond // memberlist forgets in its next round
				if seeds {
					cfg.RemoveAfter = 100 * time.Millisecond // the roster forgets too
				}
				a := start(t, cfg)
				cfg.Name = "b"
				if seeds {
					cfg.Join = []string{a.Addr()}
				}
				b := start(t, cfg)
				if !seeds {
					c := start(t, nw.config("c", a.Addr(), b.Addr()))
					await(t, a, "b", transport.Alive)
					await(t, b, "a", transport.Alive)
					_ = c.Close(context.Background())
				}
				await(t, a, "b", transport.Alive)
				for _, tr := range []*testNode{a, b} {
					tr.block(func(string) bool { return true })
				}
				for _, tr := range []*testNode{a, b} {
					testutil.Eventually(t, "memberlist has forgotten all others", func() bool {
						return tr.known() == 1 && len(liveNames(tr)) == 1
					})
				}
				for _, tr := range []*testNode{a, b} {
					tr.block(nil)
				}
				await(t, a, "b", transport.Alive)
				await(t, b, "a", transport.Alive)
				reaches(t, a, b, "b")
				reaches(t, b, a, "a")
			})
		})
	}
}

// Eight nodes that join through one seed all find each other, even though every packet is lost and
// memberlist's periodic push/pull never runs. They must join together, because a node soon stops
// asking for lists, and only virtual time ensures that.
func TestJoinWithoutUDP(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		const nodes = 8
		var all []*testNode
		for i := range nodes {
			cfg := nw.config(fmt.Sprint("n", i))
			cfg.PushPullInterval, cfg.RedialInterval, cfg.ProbeInterval = time.Hour, time.Hour, time.Hour
			cfg.Cut = func(_, _ string, ch transport.Channel) bool { return ch == transport.Datagram }
			if i > 0 {
				cfg.Join = []string{all[0].Addr()}
			}
			all = append(all, start(t, cfg))
		}
		for i, tr := range all {
			for j := range all {
				if i != j {
					await(t, tr, fmt.Sprint("n", j), transport.Alive)
				}
			}
		}
	})
}

// A node that restarts at its address after leaving is alive at its seed without any gossip, just
// as after a crash.
func TestReturnAfterLeave(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		never := func(cfg swim.Config) swim.Config {
			cfg.GossipInterval, cfg.PushPullInterval, cfg.RedialInterval = time.Hour, time.Hour, time.Hour
			return nw.attach(cfg)
		}
		seed := start(t, never(swim.Config{Name: "seed", Bind: "127.0.0.1:0"}))
		cfg := never(swim.Config{Name: "n", Bind: "127.0.0.1:0", Join: []string{seed.Addr()}})
		for _, how := range []string{"new", "after a crash", "after leaving"} {
			n := start(t, cfg)
			cfg.Bind = n.Addr()
			await(t, seed, "n", transport.Alive) // the seed replies before it has merged the list
			if how == "new" {
				kill(n)
			} else {
				_ = n.Close(context.Background())
			}
		}
	})
}

// The address of a crashed node passes to a node of another deployment with the same cluster name
// and key, and possibly the same node names. The deployments stay separate, and the first marks its
// member as failed.
func TestAddressMoves(t *testing.T) {
	t.Parallel()
	for _, names := range []string{"cab", "xyz"} {
		t.Run("names "+names, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				deploy := func(names, at string) (all []*testNode) {
					for i, name := range names {
						cfg := nw.config(string(name))
						cfg.Key = []byte("0123456789abcdef")
						if i == 0 && at != "" {
							cfg.Bind = at
						}
						for _, tr := range all {
							cfg.Join = append(cfg.Join, tr.Addr())
						}
						all = append(all, start(t, cfg))
					}
					for _, tr := range all {
						for _, name := range names {
							await(t, tr, string(name), transport.Alive)
						}
					}
					return all
				}
				first := deploy("abc", "")
				first, gone := first[:2], first[2] // no node has its address as a seed
				kill(gone)
				second := deploy(names, gone.Addr()) // while the others still list c as alive
				for _, tr := range first {
					await(t, tr, "c", transport.Failed)
				}
				dials := func() (n uint64) {
					for _, tr := range first {
						n += tr.Counters()["joins_failed"]
					}
					return n
				}
				before := dials()
				testutil.Eventually(t, "the first deployment redials c many times", func() bool { return dials() > before+20 })
				addrs := map[string]int{}
				for i, tr := range append(first, second...) {
					list, _ := tr.Members()
					for _, m := range list {
						if m.State == transport.Alive {
							addrs[fmt.Sprint(i < 2, m.Addr)]++
						}
					}
					if want := 3; len(list) != want {
						t.Errorf("%+v: %d members, want %d", list, len(list), want)
					}
				}
				if len(addrs) != 5 { // 2 and 3: no node is listed on both sides
					t.Errorf("addresses known by side: %v, want 2 and 3", addrs)
				}
				for _, tr := range second {
					if err := tr.Err(); err != nil {
						t.Errorf("one of the second deployment stopped: %v", err)
					}
				}
			})
		})
	}
}

// A node that cannot join through any seed logs that once, with the reason for each seed.
func TestJoinFails(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		other := nw.config("other")
		other.Key = []byte("0123456789abcdef")
		keyed := start(t, other)
		plain := start(t, nw.config("plain"))
		other = nw.config("prod")
		other.Cluster, other.Key = "prod", []byte("fedcba9876543210")
		prod := start(t, other)
		silent := nw.silent()
		unused := nw.NewAddr().String()

		var logs syncBuffer
		cfg := nw.config("node", unused, keyed.Addr(), plain.Addr(), prod.Addr(), silent)
		cfg.Key, cfg.Logger, cfg.TCPTimeout = other.Key, logs.logger(), 200*time.Millisecond
		node := start(t, cfg)
		want := map[string]string{
			unused:       "connection refused",
			keyed.Addr(): "the seed uses another key",
			plain.Addr(): "the seed uses another key, or only one of the two nodes has a key",
			prod.Addr():  `the seed is a member of another cluster: "prod"`,
			silent:       "there was no answer in time",
		}
		testutil.Eventually(t, "the first attempt is over", func() bool { return len(node.FailedSeeds()) > 0 })
		failed := node.FailedSeeds()
		if len(failed) != len(want) {
			t.Errorf("%d seeds failed, want %d: %v", len(failed), len(want), failed)
		}
		for _, f := range failed {
			if cause := want[f.Seed]; cause == "" || !strings.Contains(f.Cause, cause) {
				t.Errorf("%s: %q, want %q", f.Seed, f.Cause, cause)
			}
			if f.Foreign != strings.Contains(f.Cause, "another") {
				t.Errorf("%v: Foreign = %v, want the opposite", f, f.Foreign)
			}
		}
		testutil.Eventually(t, "the failure is logged", func() bool { return len(logs.lines("through any seed: trying again")) > 0 })
		before := node.Counters()["joins_failed"]
		testutil.Eventually(t, "there were more attempts", func() bool { return node.Counters()["joins_failed"] > before+2*uint64(len(want)) })
		logged := logs.lines("through any seed: trying again")
		if len(logged) != 1 {
			t.Fatalf("logged %d times, want once: %q", len(logged), logged)
		}
		for _, f := range failed {
			if !strings.Contains(strings.ReplaceAll(logged[0], `\"`, `"`), f.String()) {
				t.Errorf("%q is not in %s", f, logged[0])
			}
		}
		cfg = nw.config("seed")
		cfg.Bind, cfg.Key = unused, other.Key
		start(t, cfg)
		await(t, node, "seed", transport.Alive)
		if failed := node.FailedSeeds(); len(failed) > 0 {
			t.Errorf("FailedSeeds() after joining = %v, want none", failed)
		}
	})
}

// The errors of the real resolver and of real sockets are reported as causes, too.
func TestJoinFailsOnRealSockets(t *testing.T) {
	t.Parallel()
	// The local port of a connection refuses other connections, and cannot be taken.
	c, err := dialTCP(t.Context(), openPort(t).tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	want := map[string]string{c.LocalAddr().String(): "refused", "name.invalid:7946": "the name does not resolve"}
	var logs syncBuffer
	cfg := realConfig("node", c.LocalAddr().String(), "name.invalid:7946")
	cfg.Logger = logs.logger()
	node := start(t, cfg)
	testutil.Eventually(t, "the failure is logged", func() bool { return len(logs.lines("through any seed: trying again")) > 0 })
	failed, logged := node.FailedSeeds(), logs.lines("through any seed: trying again")[0]
	if len(failed) != len(want) {
		t.Errorf("%d seeds failed, want %d: %v", len(failed), len(want), failed)
	}
	for _, f := range failed {
		if cause := want[f.Seed]; cause == "" || !strings.Contains(f.Cause, cause) || f.Foreign || !strings.Contains(logged, cause) {
			t.Errorf("%+v, logged as %q; want the cause %q, and not foreign", f, logged, cause)
		}
	}
}

// A node that is alone because it has no seeds to contact logs why.
func TestNoSeeds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		own := nw.NewAddr().String()
		for want, join := range map[string][]string{
			"there are no seeds":             nil,
			"all seeds are this node itself": {own, own},
		} {
			var logs syncBuffer
			cfg := nw.config("node", join...)
			if join != nil {
				cfg.Bind = own
			}
			cfg.Logger = slog.New(slog.NewTextHandler(&logs, nil))
			start(t, cfg)
			testutil.Eventually(t, "the log contains: "+want, func() bool { return len(logs.lines(want)) > 0 })
			if logged := logs.lines("waiting for others"); len(logged) != 1 {
				t.Errorf("seeds %q: logged %q, want one line", join, logged)
			}
		}
	})
}

// A seed whose name resolves slowly does not delay joining through the others.
func TestSlowSeedLookup(t *testing.T) {
	serveNames(t, netip.MustParseAddr("127.0.0.1"))
	answer := make(chan struct{})
	server := *currentDNS.Load()
	useDNS(func(ctx context.Context, network, addr string) (net.Conn, error) {
		<-answer
		return server(ctx, network, addr)
	})
	release := sync.OnceFunc(func() { close(answer) })
	defer release()

	a := start(t, realConfig("a"))
	cfg := realConfig("b", "slow.example:"+openPort(t).number(), a.Addr())
	cfg.JoinTimeout = time.Hour // Start must not wait for this timeout
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	b, err := swim.Start(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer kill(b)
	if ctx.Err() != nil {
		t.Error("Start waited for the name")
	}
	if got := liveNames(b); len(got) != 2 {
		t.Errorf("after Start members are %q, want a and b", got)
	}
	release()
}

// A node with "[::]" starts on IPv4 if its port is taken on IPv6, or if the machine has no IPv6.
func TestIPv6WildcardFallsBack(t *testing.T) {
	t.Parallel()
	cfg := realConfig("node")
	cfg.Bind = "[::]:0"
	cfg.Advertise = "127.0.0.1:0"
	cfg.Key = []byte("0123456789abcdef")

	// Another test may have the same port on IPv4, so try several.
	var node *swim.Transport
	var err error
	for range 10 {
		if l, err := net.Listen("tcp6", "[::1]:0"); err == nil {
			t.Cleanup(func() { _ = l.Close() })
			cfg.Bind = fmt.Sprint("[::]:", l.Addr().(*net.TCPAddr).Port)
		}
		node, err = swim.Start(t.Context(), cfg)
		if !oserr.AddrInUse.Match(err) {
			break
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	defer kill(node)

	c, err := net.Dial("tcp4", node.Addr())
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
}

// A new node asks other members for their lists once its seed has nothing new. A failed exchange
// with the seed does not count.
func TestJoinSparesSeed(t *testing.T) {
	t.Parallel()
	for _, seedAnswers := range []bool{true, false} {
		virtual(t, func(t *testing.T, nw network) {
			seed := start(t, nw.defaults("seed"))
			for _, name := range []string{"a", "b", "c", "d"} {
				start(t, nw.defaults(name, seed.Addr()))
			}

			// Only the exchanges that follow the join make the node dial. It picks among all
			// members, including the seed, and an answer leaves time for only a few more exchanges.
			// So the seed answers at most once, which gives the node about a dozen tries to pick
			// another member.
			cfg := nw.defaults("new", seed.Addr())
			cfg.JoinInterval = time.Millisecond
			cfg.RedialInterval = time.Hour
			cfg.PushPullInterval = 1_000_000 * time.Hour
			setProbeInterval(&cfg, time.Hour)
			var joined, askedSeed, askedOther atomic.Bool
			testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if addr != seed.Addr() {
					askedOther.Store(true)
				} else if joined.Load() {
					isRepeat := askedSeed.Swap(true)
					if isRepeat || !seedAnswers {
						return nil, context.DeadlineExceeded
					}
				}
				return nw.Dial(ctx, addr)
			}
			start(t, cfg)
			joined.Store(true)

			time.Sleep(time.Minute)
			if got := askedOther.Load(); got != seedAnswers {
				t.Errorf("the seed answers: %t; asked another member: %t, want the same", seedAnswers, got)
			}
		})
	}
}
