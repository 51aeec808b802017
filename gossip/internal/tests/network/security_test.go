package network

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var rotateFor = flag.Duration("rotate", 4*time.Second, "`time` for which TestRotation writes")

// begin starts a node on a free port, with a map in space "s".
func begin(t *testing.T, cfg gossip.Config) (*gossip.Node, *model.Map[string]) {
	t.Helper()
	cfg.Bind = cmp.Or(cfg.Bind, testutil.Loopback()+":0")
	n, err := gossip.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	m := new(model.Map[string])
	if err := n.Attach("s", m); err != nil {
		t.Fatal(err)
	}
	return n, m
}

// Who is not of a cluster gets nothing from it and writes nothing to it, and learns why.
func TestStrangers(t *testing.T) {
	t.Parallel()
	ca, key := gossiptest.NewAuthority(), []byte("0123456789abcdef")
	certified := func(c *gossip.Config) { c.TLS = ca.Config(c.Name) }
	keyed := func(c *gossip.Config) { c.Key = key }
	expired := func(c *gossip.Config) {
		c.TLS = &tls.Config{RootCAs: ca.Pool(), Certificates: []tls.Certificate{ca.Issue(time.Now().Add(-time.Minute), c.Name)}}
	}
	for _, tt := range []struct {
		name              string
		members, stranger func(*gossip.Config)
		why               string
	}{
		{"no key", keyed, func(*gossip.Config) {}, "another key, or only one of the two nodes has a key"},
		{"wrong key", keyed, func(c *gossip.Config) { c.Key = []byte("fedcba9876543210") }, "another key"},
		{"no certificate", certified, keyed, "certificate"},
		{"expired certificate", certified, expired, "expired certificate"},
		{"foreign certificate", certified, func(c *gossip.Config) { c.TLS = gossiptest.NewAuthority().Config(c.Name) }, "unknown authority"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg := gossip.Config{Name: "a"}
			tt.members(&cfg)
			a, am := begin(t, cfg)
			cfg = gossip.Config{Name: "b", Join: []string{a.Status().Addr}}
			tt.members(&cfg)
			_, bm := begin(t, cfg)
			cfg = gossip.Config{Name: "stranger", Join: []string{a.Status().Addr}}
			tt.stranger(&cfg)
			s, sm := begin(t, cfg)
			for key, m := range map[string]*model.Map[string]{"ours": am, "theirs": sm} {
				if err := m.Set(t.Context(), key, key); err != nil {
					t.Fatal(err)
				}
			}
			testutil.Eventually(t, "the stranger knows why", func() bool {
				seeds := s.Status().FailedSeeds
				return len(seeds) == 1 && strings.Contains(seeds[0].Cause, tt.why)
			})
			testutil.Eventually(t, "the members have what is theirs", func() bool { return bm.Len() == 1 })
			if am.Len()+bm.Len()+sm.Len() != 3 {
				t.Errorf("%d, %d and %d keys, want one each", am.Len(), bm.Len(), sm.Len())
			}
		})
	}
	t.Run("certificate of another name", func(t *testing.T) {
		_, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", TLS: ca.Config("b")})
		if want := `gossip: Config.TLS: the certificate is for ["b"], not for node "a"`; err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}

// Certificates and keys change again and again while nodes write: no write is refused, and all
// are everywhere.
func TestRotation(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c"}
	t.Run("certificates", func(t *testing.T) {
		t.Parallel()
		ca, dir := gossiptest.NewAuthority(), t.TempDir()
		files := map[string]gossip.TLSFiles{}
		renew := func(life time.Duration) {
			for _, name := range names {
				var err error
				if files[name], err = ca.Write(dir, name, ca.Issue(time.Now().Add(life), name)); err != nil {
					t.Error(err)
				}
			}
		}
		// A link ends when its certificate expires. On a busy machine a certificate may expire before it
		// is renewed, which only delays the nodes: the last certificates outlast the test.
		const short = 2 * time.Second
		renew(short)
		firstExpiry := time.Now().Add(short)
		certs := map[string]*tls.Config{}
		for _, name := range names {
			var err error
			if certs[name], err = files[name].Config(); err != nil {
				t.Fatal(err)
			}
		}
		converge := rotate(t, names, func(c *gossip.Config) { c.TLS = certs[c.Name] }, func([]*gossip.Node, int) { renew(short) })
		renew(time.Hour)
		nodes, written := converge()

		// Every node accepts new connections after its first certificate has expired.
		testutil.Eventually(t, "the first certificates have expired", func() bool { return time.Now().After(firstExpiry) })
		for i, n := range nodes {
			name := fmt.Sprint("newcomer", i)
			_, m := begin(t, gossip.Config{Name: name, TLS: ca.Config(name), Join: []string{n.Status().Addr}})
			testutil.Eventually(t, name+" has all writes", func() bool { return m.Len() == written })
		}
	})
	t.Run("keys", func(t *testing.T) {
		t.Parallel()
		key := func(i int) []byte { return fmt.Appendf(nil, "key %012d", i) }
		converge := rotate(t, names, func(c *gossip.Config) { c.Key = key(0) }, func(nodes []*gossip.Node, step int) {
			old, next := key(step/3), key(step/3+1)
			for _, n := range nodes {
				if err := n.SetKeys([][][]byte{{old, next}, {next, old}, {next}}[step%3]...); err != nil {
					t.Error(err)
				}
			}
		})
		converge()
	})
}

// rotate starts nodes, and has each write while change is called, step by step. It returns a
// function that waits until every node has every write.
func rotate(t *testing.T, names []string, set func(*gossip.Config), change func(nodes []*gossip.Node, step int)) (converge func() (nodes []*gossip.Node, writes int)) {
	t.Helper()
	var nodes []*gossip.Node
	var maps []*model.Map[string]
	for _, name := range names {
		cfg := gossip.Config{Name: name}
		set(&cfg)
		if len(nodes) > 0 {
			cfg.Join = []string{nodes[0].Status().Addr}
		}
		n, m := begin(t, cfg)
		nodes, maps = append(nodes, n), append(maps, m)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var changes sync.WaitGroup
	defer changes.Wait()
	defer cancel()
	changes.Go(func() {
		for step := 0; ctx.Err() == nil; step++ {
			change(nodes, step)
			select {
			case <-time.After(200 * time.Millisecond): // the pace of changes
			case <-ctx.Done():
			}
		}
	})
	var writers sync.WaitGroup
	var total atomic.Int64
	begin := time.Now()
	for i, m := range maps {
		writers.Go(func() { // 1,000 writes a second in all; who is late catches up
			for n := i; time.Since(begin) < *rotateFor; n += len(maps) {
				time.Sleep(time.Until(begin.Add(time.Duration(n) * time.Millisecond))) // the rate that is claimed: 1,000 writes/s
				if err := m.Set(t.Context(), fmt.Sprint(n), "value"); err != nil {
					t.Errorf("write %d: %v", n, err)
					return
				}
				total.Add(1)
			}
		})
	}
	writers.Wait()
	written := int(total.Load())
	t.Logf("%.0f writes a second", float64(written)/time.Since(begin).Seconds())
	return func() ([]*gossip.Node, int) {
		for i, m := range maps {
			testutil.Eventually(t, fmt.Sprintf("%s has all %d writes", names[i], written), func() bool { return m.Len() == written })
		}
		return nodes, written
	}
}

// The key of a cluster changes one node at a time, by restarts and while nodes run, from
// none to one and to another. What was written meanwhile is everywhere, at once.
func TestRollingKeys(t *testing.T) {
	t.Parallel()
	one, two := []byte("0123456789abcdef"), []byte("fedcba9876543210")
	names := []string{"a", "b", "c"}
	nodes, maps := map[string]*gossip.Node{}, map[string]*model.Map[string]{}
	begin := func(name, bind string, keys ...[]byte) {
		cfg := gossip.Config{Name: name, Bind: bind, Keys: keys}
		for _, n := range nodes {
			cfg.Join = append(cfg.Join, n.Status().Addr)
		}
		nodes[name], maps[name] = start(t, cfg)
	}
	written := 0
	write := func(what string) {
		t.Helper()
		for _, m := range maps {
			if err := m.Set(t.Context(), fmt.Sprint(written), what); err != nil {
				t.Fatal(err)
			}
			written++
		}
		testutil.Eventually(t, what+": all nodes have all", func() bool {
			for _, m := range maps {
				if m.Len() != written {
					return false
				}
			}
			return true
		})
	}
	for _, name := range names {
		begin(name, "", nil)
	}
	write("none")
	for _, keys := range [][][]byte{{nil, one}, {one, nil}, {one}} {
		for _, name := range names {
			bind := nodes[name].Status().Addr
			_ = nodes[name].Close() // as if it had crashed
			delete(nodes, name)
			delete(maps, name)
			begin(name, bind, keys...)
			write(fmt.Sprintf("%s restarted with keys %q", name, keys))
		}
	}
	for _, keys := range [][][]byte{{one, two}, {two, one}, {two}} {
		for _, name := range names {
			if err := nodes[name].SetKeys(keys...); err != nil {
				t.Fatal(err)
			}
			write(fmt.Sprintf("%s has keys %q", name, keys))
		}
	}
	if err := nodes["a"].SetKeys([]byte("short")); err == nil {
		t.Error("a key of 5 bytes is taken")
	}
	write("the keys are still good")
	_ = nodes["a"].Close()
	if err := nodes["a"].SetKeys(one); !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("after Close: %v, want ErrClosed", err)
	}
}

// TestFIPS: where the Go runtime does not let a process encrypt with a key, Start says so;
// without a key, and with one where FIPS 140-3 mode is merely on, nodes work. The mode is
// chosen when a process starts, so the test binary runs this test again in each.
func TestFIPS(t *testing.T) {
	t.Parallel()
	const mode = "GOSSIP_TEST_FIPS"
	key := []byte("0123456789abcdef")
	switch os.Getenv(mode) {
	case "":
		for _, m := range []string{"only", "on"} {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFIPS$", "-test.v")
			cmd.Env = append(os.Environ(), mode+"="+m, "GODEBUG="+strings.Trim(os.Getenv("GODEBUG")+",fips140="+m, ","))
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: TestFIPS ") {
				t.Errorf("with fips140=%s: %v\n%s", m, err, out)
			}
		}
	case "only":
		_, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", Key: key})
		if err == nil || !strings.HasPrefix(err.Error(), "gossip: Config.Key: ") || !strings.Contains(err.Error(), "FIPS 140-only mode") {
			t.Errorf("Start with a key: %v, want an error that names the key and the mode", err)
		}
		meet(t, nil)
	case "on":
		meet(t, key)
	}
}

// meet starts two nodes, of which one gets what the other writes.
func meet(t *testing.T, key []byte) {
	t.Helper()
	var maps [2]model.Map[string]
	var seeds []string
	for i := range maps {
		n, err := gossip.Start(t.Context(), gossip.Config{Name: string(rune('a' + i)), Bind: testutil.Loopback() + ":0", Join: seeds, Key: key})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		seeds = append(seeds, n.Status().Addr)
		if err := n.Attach("s", &maps[i]); err != nil {
			t.Fatal(err)
		}
	}
	if err := maps[0].Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the other node has the value", func() bool { return maps[1].Len() == 1 })
}
