//go:build long || race

package swim_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	nodehook "github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// A patient is a complete node whose problems a test examines.
type patient struct {
	*gossip.Node
	tr   *testNode
	logs syncBuffer
}

func startPatient(t *testing.T, cfg swim.Config) *patient {
	t.Helper()
	p := &patient{}
	cfg.MaxStream, cfg.Logger = 16<<20, slog.New(slog.NewTextHandler(&p.logs, nil))
	p.tr = start(t, cfg)
	n, err := nodehook.StartUnchecked(t.Context(), &gossip.Config{Name: cfg.Name, Transport: p.tr.Transport, Join: cfg.Join})
	if err != nil {
		t.Fatal(err)
	}
	p.Node = n.(*gossip.Node)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// at returns the default configuration of a node with a given address.
func (nw network) at(name, addr string, join ...string) swim.Config {
	cfg := nw.defaults(name, join...)
	cfg.Bind = addr
	return cfg
}

func (p *patient) warnings(kind transport.ProblemKind) []string {
	return p.logs.lines("problem=" + string(kind) + " causes=")
}

// expect checks that the status, the view, and the log all have a problem with its address and cause.
func (p *patient) expect(t *testing.T, kind transport.ProblemKind, addr, cause string) {
	t.Helper()
	s := p.Status()
	i := slices.IndexFunc(s.Problems, func(p transport.Problem) bool { return p.Kind == kind && p.Addr == addr })
	if i < 0 || !strings.Contains(s.Problems[i].Text, addr) || !strings.Contains(s.Problems[i].Text, cause) {
		t.Fatalf("%s has the problems %q, want one of the kind %s with %q and %q", s.Self.Node, s.Problems, kind, addr, cause)
	}
	for _, v := range p.Views(t.Context()) {
		if v.Name == s.Self.Node && !slices.ContainsFunc(v.Problems, func(p transport.Problem) bool { return p.Kind == kind && p.Addr == addr }) {
			t.Errorf("the view has the problems %q, want %q", v.Problems, s.Problems[i])
		}
	}
	time.Sleep(time.Millisecond) // for the log queue
	if !slices.ContainsFunc(p.warnings(kind), func(line string) bool { return strings.Contains(line, addr) }) {
		t.Errorf("the log lacks %q:\n%s", s.Problems[i], p.logs.bytes())
	}
}

// expectEnd checks that a node has no problems, and has logged the end of one.
func (p *patient) expectEnd(t *testing.T, kind transport.ProblemKind) {
	t.Helper()
	if got := p.Status().Problems; len(got) > 0 || len(p.logs.lines(`has ended" problem=`+string(kind))) != 1 {
		t.Errorf("the problems are %q, want none, and one line that says so in the log:\n%s", got, p.logs.bytes())
	}
}

// A node says why it is alone as soon as it serves, and then with backoff.
func TestProblemAlone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		seed := nw.NewAddr().String()
		a := startPatient(t, nw.defaults("a", seed))
		time.Sleep(5*time.Second + time.Millisecond) // Config.JoinTimeout
		a.expect(t, transport.ProblemAlone, seed, "connection refused")
		time.Sleep(5 * time.Minute)
		if got := len(a.warnings(transport.ProblemAlone)); got != 5 {
			t.Errorf("got %d warnings in five minutes, want 5: after 0, 10, 30, 70, and 150 seconds", got)
		}
		startPatient(t, nw.at("b", seed))
		time.Sleep(time.Minute)
		a.expectEnd(t, transport.ProblemAlone)
	})
}

// A node without seeds names the members that it has lost.
func TestProblemIsolated(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := startPatient(t, nw.defaults("a"))
		b := startPatient(t, nw.defaults("b", a.tr.Addr()))
		time.Sleep(5 * time.Second)
		kill(b.tr)
		time.Sleep(90 * time.Second)
		a.expect(t, transport.ProblemIsolated, b.tr.Addr(), "stopped answering")
		startPatient(t, nw.defaults("b", a.tr.Addr()))
		time.Sleep(5 * time.Second)
		a.expectEnd(t, transport.ProblemIsolated)
	})
}

// A local peer does not hide that the seeds of another site never answer.
func TestProblemSeed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		remote, named := nw.NewAddr().String(), nw.NewAddr()
		var resolves atomic.Bool
		cfg := nw.defaults("a", startPatient(t, nw.defaults("local")).tr.Addr(), remote, "far.example")
		testhook.HooksOf(&cfg).ResolveHost = resolver(func() (netip.AddrPort, bool) { return named, resolves.Load() })
		a := startPatient(t, cfg)
		time.Sleep(time.Minute)
		a.expect(t, transport.ProblemSeed, remote, "connection refused")
		a.expect(t, transport.ProblemSeed, "far.example", "does not resolve")
		startPatient(t, nw.at("b", remote))
		startPatient(t, nw.at("c", named.String()))
		resolves.Store(true)
		time.Sleep(time.Minute)
		a.expectEnd(t, transport.ProblemSeed)
	})
}

// resolver returns a ResolveHost hook that calls lookUp for all host names.
func resolver(lookUp func() (netip.AddrPort, bool)) func(context.Context, string, uint16) ([]netip.AddrPort, error) {
	return func(_ context.Context, seed string, _ uint16) ([]netip.AddrPort, error) {
		if a, err := netip.ParseAddrPort(seed); err == nil {
			return []netip.AddrPort{a}, nil
		}
		if a, ok := lookUp(); ok {
			return []netip.AddrPort{a}, nil
		}
		return nil, &net.DNSError{Name: seed, Err: "no such host"}
	}
}

// Two nodes join through a seed, but neither can be reached at its advertised address.
func TestProblemLink(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"connection refused", "i/o timeout"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				bound := []string{nw.NewAddr().String(), nw.NewAddr().String()}
				wrong := []string{nw.NewAddr().String(), nw.NewAddr().String()}
				var nodes []*patient
				for i := range bound {
					cfg := nw.at(fmt.Sprint("n", i), bound[i], bound[:i]...)
					cfg.Advertise = wrong[i]
					testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
						if cause == "i/o timeout" && slices.Contains(wrong, addr) {
							select {
							case <-time.After(3 * time.Second): // the default DialTimeout
							case <-ctx.Done():
							}
							return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
						}
						return nw.Dial(ctx, addr)
					}
					nodes = append(nodes, startPatient(t, cfg))
				}
				time.Sleep(30 * time.Second)
				for range 20 { // while the nodes keep declaring each other failed
					nodes[0].expect(t, transport.ProblemLink, wrong[1], cause)
					nodes[1].expect(t, transport.ProblemLink, wrong[0], cause)
					time.Sleep(7 * time.Second)
				}
				for _, n := range nodes {
					n.tr.redirect(func(addr string) string {
						if i := slices.Index(wrong, addr); i >= 0 {
							return bound[i]
						}
						return addr
					})
				}
				time.Sleep(time.Minute)
				for _, n := range nodes {
					n.expectEnd(t, transport.ProblemLink)
				}
			})
		})
	}
}

// Two nodes that only a third one connects never exchange member lists, but still name the address.
func TestProblemLinkBehindThirdNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		seed, addrs := startPatient(t, nw.defaults("seed")), []string{nw.NewAddr().String(), nw.NewAddr().String()}
		var nodes []*patient
		for i := range addrs {
			cfg := nw.at(fmt.Sprint("n", i), addrs[i], seed.tr.Addr())
			cfg.Cut = func(_, to string, _ transport.Channel) bool { return to == addrs[1-i] }
			nodes = append(nodes, startPatient(t, cfg))
		}
		time.Sleep(time.Minute)
		nodes[0].expect(t, transport.ProblemLink, addrs[1], "no route to host")
		nodes[1].expect(t, transport.ProblemLink, addrs[0], "no route to host")
	})
}

// A node notices that it advertises a loopback address, whether it joins or is joined.
func TestProblemLoopback(t *testing.T) {
	t.Parallel()
	const loopback, bound, remote = "127.0.1.1:7946", "192.0.2.201:7946", "192.0.2.202:7946"
	for _, isSeed := range []bool{false, true} {
		virtual(t, func(t *testing.T, nw network) {
			cfg, other := nw.at("a", bound, remote), nw.at("b", remote)
			if isSeed {
				cfg.Join, other.Join = nil, []string{bound}
			}
			cfg.Advertise = loopback
			cfg.Keys = [][]byte{nil}
			other.Keys = cfg.Keys
			a := startPatient(t, cfg)
			startPatient(t, other)
			time.Sleep(5 * time.Second)
			a.expect(t, transport.ProblemLoopback, loopback, remote)
		})
	}
}

func checkNoFalseProblems(t *testing.T, nw network, size int, event string) {
	var record atomic.Pointer[netip.AddrPort] // of the first node's name, which resolves only while it runs
	seeds := []string{"n0.example"}
	for range size - 1 {
		seeds = append(seeds, nw.NewAddr().String())
	}
	var all []*patient
	startAt := func(i int, addr string) *patient {
		cfg := nw.at(fmt.Sprint("n", i), addr, seeds...)
		testhook.HooksOf(&cfg).ResolveHost = resolver(func() (netip.AddrPort, bool) {
			if a := record.Load(); a != nil {
				return *a, true
			}
			return netip.AddrPort{}, false
		})
		if i == 0 {
			record.Store(new(netip.MustParseAddrPort(addr)))
		}
		all = append(all, startPatient(t, cfg))
		return all[len(all)-1]
	}
	first := startAt(0, nw.NewAddr().String())
	for i := 1; i < size; i++ { // a cold start
		time.Sleep(time.Duration(3*i) * time.Second)
		startAt(i, seeds[i])
	}
	time.Sleep(40 * time.Second)

	for _, down := range []time.Duration{time.Second, 8 * time.Second, 45 * time.Second} {
		addr := first.tr.Addr()
		switch event {
		case "partition":
			for _, p := range all {
				p.tr.block(func(to string) bool { return p == first || to == addr })
			}
			time.Sleep(min(down, 15*time.Second))
			for _, p := range all {
				p.tr.block(nil)
			}
			time.Sleep(40 * time.Second)
			continue
		case "leave":
			if err := first.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			down *= 3
		case "crash and move":
			addr = nw.NewAddr().String()
		}
		kill(first.tr)
		record.Store(nil)
		time.Sleep(down)
		first = startAt(0, addr)
		time.Sleep(40 * time.Second)
	}
	for i, p := range all {
		if lines := p.logs.lines("problem="); len(lines) > 0 {
			t.Errorf("process %d logged %q, want no problem", i, lines)
		}
	}
}

// A node behind a NAT works through its relays, so neither it nor its peers have a problem.
func TestNATIsNoProblem(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		s := &site{nw: nw}
		s.grow(1, healthy)
		s.grow(2, behindNAT)
		time.Sleep(90 * time.Second)
		for _, h := range s.hosts {
			if lines := h.logs.lines("problem="); len(lines) > 0 {
				t.Errorf("%s logged %q, want no problem", h.name, lines)
			}
		}
	})
}
