//go:build long || race

package swim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These seeds are names that don't resolve.
const (
	nameWithoutRecord = "missing.example"
	nameInOutage      = "failing.example"
)

// A founder is a node with default settings on a virtual network.
type founder struct {
	*gossip.Node
	data model.Map[string]
	logs syncBuffer
}

// A foundingSite starts founders, and resolves their seeds.
type foundingSite struct {
	network
	names map[string][]netip.AddrPort // filled before any node starts
}

func foundingTest(t *testing.T, f func(t *testing.T, s foundingSite)) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) { f(t, foundingSite{nw, map[string][]netip.AddrPort{}}) })
}

func (s foundingSite) resolve(_ context.Context, seed string, _ uint16) ([]netip.AddrPort, error) {
	if a, err := netip.ParseAddrPort(seed); err == nil {
		return []netip.AddrPort{a}, nil
	}
	if addrs, ok := s.names[seed]; ok {
		return addrs, nil
	}
	if seed == nameWithoutRecord {
		return nil, &net.DNSError{Name: seed, Err: "no such host", IsNotFound: true}
	}
	return nil, &net.DNSError{Name: seed, Err: "server misbehaving", IsTemporary: true}
}

// start starts a node at an address. The transport gets the cluster's key unless cfg has another.
func (s foundingSite) start(addr string, cfg gossip.Config) *founder {
	s.t.Helper()
	f := new(founder)
	if cfg.Key == nil {
		cfg.Key = bytes.Repeat([]byte{1}, 16)
	}
	sc := s.attach(swim.Config{Name: addr, Bind: addr, Join: cfg.Join, Key: cfg.Key})
	sc.Logger = slog.New(slog.DiscardHandler)
	testhook.HooksOf(&sc).ResolveHost = s.resolve
	tr, err := swim.Start(s.t.Context(), sc)
	if err != nil {
		s.t.Fatal(err)
	}

	f.Node, err = gossip.Start(s.t.Context(), gossip.Config{Name: addr, Dir: cfg.Dir, Transport: tr, Logger: f.logs.logger()})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = f.Close() })
	if err := f.Attach("data", &f.data); err != nil {
		s.t.Fatal(err)
	}
	return f
}

// call runs a blocking call with a timeout.
func (s foundingSite) call(timeout time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	return f(ctx)
}

func TestFounding(t *testing.T) {
	t.Parallel()
	for seeds, founds := range map[string]bool{
		"self":                            true,
		"self starting":                   true,
		"starting":                        true,
		"silent self starting":            true,
		"failing self starting":           true,
		"self+starting+silent":            true,
		"self refusing refusing":          true,
		"self missing refusing":           true,
		"self self+refusing+refusing":     true,
		"refusing":                        false,
		"missing":                         false,
		"refusing self":                   false,
		"self silent":                     false,
		"self refusing silent":            false,
		"self failing":                    false,
		"self+refusing":                   false,
		"self+starting refusing refusing": false,
		"self starting silent silent":     false,
		"self foreign":                    false,
		"self starting starting foreign":  false,
	} {
		t.Run(seeds, func(t *testing.T) {
			foundingTest(t, func(t *testing.T, s foundingSite) {
				self := s.NewAddr().String()
				join, others := s.seedList(seeds, self)
				for _, addr := range others {
					s.start(addr, gossip.Config{Join: []string{nameInOutage}}) // so that it cannot found a cluster itself
				}
				n := s.start(self, gossip.Config{Join: join})

				if err := s.call(30*time.Second, n.Synced); (err == nil) != founds {
					t.Errorf("Synced = %v, want a new cluster: %t", err, founds)
				}
			})
		})
	}
}

// seedList returns a seed for each word, and the addresses of those that are "starting". A word
// with "+" becomes a name with several addresses.
func (s foundingSite) seedList(words, self string) (seeds, starting []string) {
	seedFor := func(word string) string {
		addr := s.NewAddr().String()
		switch word {
		case "self":
			return self
		case "missing":
			return nameWithoutRecord
		case "failing":
			return nameInOutage
		case "silent":
			return s.silent()
		case "starting":
			starting = append(starting, addr)
		case "foreign":
			s.start(addr, gossip.Config{Key: bytes.Repeat([]byte{2}, 16)})
		}
		return addr
	}

	for i, word := range strings.Fields(words) {
		if !strings.Contains(word, "+") {
			seeds = append(seeds, seedFor(word))
			continue
		}
		name := fmt.Sprintf("peers%d.example", i)
		for part := range strings.SplitSeq(word, "+") {
			s.names[name] = append(s.names[name], netip.MustParseAddrPort(seedFor(part)))
		}
		seeds = append(seeds, name)
	}
	return seeds, starting
}

// A node that cannot reach its seeds works, but gives no result that needs the cluster's data. It
// says why, and gets that data once a seed answers.
func TestWaitingNode(t *testing.T) {
	foundingTest(t, func(t *testing.T, s foundingSite) {
		seed := s.NewAddr().String()
		n := s.start(s.NewAddr().String(), gossip.Config{Join: []string{seed, nameInOutage}})
		checkExplains := func(what, text string) {
			t.Helper()
			for _, want := range []string{seed, "refused", nameInOutage, "server misbehaving", "start more than half of the seeds"} {
				if !strings.Contains(text, want) {
					t.Errorf("%s is %q, which lacks %q", what, text, want)
				}
			}
		}

		if err := n.data.Set(t.Context(), "own", "v"); err != nil {
			t.Fatal(err)
		}
		for name, f := range map[string]func(context.Context) error{
			"Synced":            n.Synced,
			"Backup":            func(ctx context.Context) error { return n.Backup(ctx, io.Discard) },
			"Confirm(Majority)": func(ctx context.Context) error { return n.Confirm(ctx, gossip.Majority) },
			"Confirm(Live)":     func(ctx context.Context) error { return n.Confirm(ctx, gossip.Live) },
			"Confirm(All)":      func(ctx context.Context) error { return n.Confirm(ctx, gossip.All) },
		} {
			err := s.call(10*time.Second, f)
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("%s = %v, want a timeout", name, err)
			}
			checkExplains("the error of "+name, err.Error())
		}
		checkExplains("Status.Problems", fmt.Sprint(n.Status().Problems))
		checkExplains("the log", strings.Join(n.logs.lines("this node is not ready"), "\n"))

		// Not even RemoveAfter ends the wait.
		err := s.call(time.Hour, n.Synced)
		if !errors.Is(err, gossip.ErrStalled) {
			t.Fatalf("Synced = %v, want ErrStalled", err)
		}
		checkExplains("the error of Synced", err.Error())
		if err := s.call(time.Second, n.Drain); err != nil {
			t.Errorf("Drain = %v, want nil", err)
		}

		if err := s.start(seed, gossip.Config{}).data.Set(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		for range 60 { // Synced may still report the stall
			if err = s.call(time.Second, n.Synced); err == nil {
				break
			}
		}
		if _, ok := n.data.Get("k"); err != nil || !ok {
			t.Errorf("after the seed has started, Synced = %v, and the node has its key: %t", err, ok)
		}
		isSource := func(p transport.Problem) bool { return p.Kind == transport.ProblemSource }
		if problems := n.Status().Problems; slices.ContainsFunc(problems, isSource) {
			t.Errorf("the synced node has the problems %q", problems)
		}
	})
}

// A seed that has answered, and then failed, no longer counts as starting. Another new node does
// not stand in for it.
func TestFailedSeedIsMissingAgain(t *testing.T) {
	foundingTest(t, func(t *testing.T, s foundingSite) {
		addr := s.NewAddr().String()
		seed := s.start(addr, gossip.Config{Join: []string{nameInOutage, s.silent(), s.silent()}})
		seeds := []string{addr}
		n := s.start(s.NewAddr().String(), gossip.Config{Join: seeds})
		s.start(s.NewAddr().String(), gossip.Config{Join: seeds})
		if err := s.call(time.Second, n.Synced); err == nil {
			t.Fatal("the node has founded a cluster before any running member could find it")
		}

		_ = seed.Close()
		if err := s.call(time.Hour, n.Synced); err == nil {
			t.Error("the node has founded a cluster without its only seed")
		}
	})
}

func TestRetiringSeedsEndsWait(t *testing.T) {
	foundingTest(t, func(t *testing.T, s foundingSite) {
		n := s.start(s.NewAddr().String(), gossip.Config{Join: []string{nameInOutage}})
		if err := s.call(time.Minute, n.Synced); err == nil {
			t.Fatal("the node is synced without its seed")
		}

		if _, err := n.RetireUnreachable(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := s.call(5*time.Second, n.Synced); err != nil {
			t.Errorf("Synced = %v, want nil", err)
		}
	})
}

// Only a directory that has been synced lets its node continue without the seeds.
func TestRestartWithoutSeeds(t *testing.T) {
	foundingTest(t, func(t *testing.T, s foundingSite) {
		addr, seedAddr := s.NewAddr().String(), s.NewAddr().String()
		cfg := gossip.Config{Join: []string{seedAddr}, Dir: t.TempDir()}
		run := func() error {
			n := s.start(addr, cfg)
			defer n.Close()
			if err := n.data.Set(t.Context(), "k", "v"); err != nil {
				t.Fatal(err)
			}
			return s.call(time.Minute, n.Synced)
		}

		for i := range 2 {
			if run() == nil {
				t.Fatalf("run %d is synced, although it has never reached its seed", i)
			}
		}

		seed := s.start(seedAddr, gossip.Config{})
		if err := run(); err != nil {
			t.Fatalf("beside the seed, Synced = %v", err)
		}
		_ = seed.Close()
		if err := run(); err != nil {
			t.Errorf("with stored data, Synced = %v, want nil", err)
		}
	})
}

// A waiting node keeps its deleted keys within Config.DeadMargin, alone or beside another one.
func TestWaitingNodeFreesDeadData(t *testing.T) {
	for _, peers := range []int{0, 1} {
		t.Run(fmt.Sprint(peers, " peers"), func(t *testing.T) {
			foundingTest(t, func(t *testing.T, s foundingSite) {
				addr := s.NewAddr().String()
				cfg := gossip.Config{Join: []string{nameInOutage, s.silent(), addr}}
				n := s.start(addr, cfg)
				for range peers {
					s.start(s.NewAddr().String(), cfg)
				}

				const writes, size = 100, 50_000
				for i := range writes {
					if err := n.data.SetTTL(t.Context(), fmt.Sprint(i), strings.Repeat("v", size), time.Second); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(2 * time.Minute)

				var dead int64
				status := n.Status()
				for _, space := range status.Spaces {
					dead += space.DeadBytes
				}
				if status.Synced || dead > writes*size/2 {
					t.Errorf("synced: %t, with %d bytes of dead data; want a waiting node with much less than %d", status.Synced, dead, writes*size)
				}
			})
		})
	}
}
