//go:build long || race

package network

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

var rotateFor = flag.Duration("rotate", 4*time.Second, "`time` for which TestRotation writes")

// A node without the cluster's key or a valid certificate can neither read nor write, and its
// status reports the cause.
func TestStrangers(t *testing.T) {
	t.Parallel()
	ca := gossiptest.NewAuthority()
	certified := func(c *gossip.Config) { c.TLS = ca.Config(c.Name) }
	expired := func(c *gossip.Config) {
		c.TLS = &tls.Config{RootCAs: ca.Pool(), Certificates: []tls.Certificate{ca.Issue(time.Now().Add(-time.Minute), c.Name)}}
	}
	for _, tt := range []struct {
		name              string
		members, stranger fixture.Option
		why               string
	}{
		{"no key", encrypted, func(*gossip.Config) {}, "another key, or only one of the two nodes has a key"},
		{"wrong key", encrypted, func(c *gossip.Config) { c.Key = []byte("fedcba9876543210") }, "another key"},
		{"no certificate", certified, encrypted, "certificate"},
		{"expired certificate", certified, expired, "expired certificate"},
		{"foreign certificate", certified, func(c *gossip.Config) { c.TLS = gossiptest.NewAuthority().Config(c.Name) }, "unknown authority"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			a := fixture.Listen(t, "a", tt.members)
			b := fixture.Listen(t, "b", tt.members, fixture.Join(a))
			stranger := fixture.Listen(t, "stranger", tt.stranger, fixture.Join(a))
			a.Set(t, "ours", "v")
			stranger.Set(t, "theirs", "v")
			testutil.Eventually(t, "the stranger reports the cause", func() bool {
				seeds := stranger.Status().FailedSeeds
				return len(seeds) == 1 && strings.Contains(seeds[0].Cause, tt.why)
			})
			testutil.Eventually(t, "b has the write of a", b.Has("ours", "v"))
			if !fixture.HaveLen(1, a, b, stranger)() {
				t.Errorf("a, b, and the stranger have %d, %d, and %d keys, want one each", a.Map.Len(), b.Map.Len(), stranger.Map.Len())
			}
		})
	}
	t.Run("certificate of another name", func(t *testing.T) {
		_, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", TLS: ca.Config("b")})
		if want := `gossip: Config.TLS: the certificate is for ["b"], not for node "a"; if all nodes share one certificate, set Config.TLSSharedName`; err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}

// rotate starts nodes that all write, while it calls change with increasing step numbers. It
// returns a function that waits until every node has every write.
func rotate(t *testing.T, size int, option fixture.Option, change func(nodes []*fixture.Node, step int)) (converge func() (nodes []*fixture.Node, writes int)) {
	t.Helper()
	nodes := startMany(t, size, option)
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
	for i, node := range nodes {
		writers.Go(func() { // 1,000 writes a second in all; a writer that falls behind catches up
			for n := i; time.Since(begin) < *rotateFor; n += size {
				time.Sleep(time.Until(begin.Add(time.Duration(n) * time.Millisecond)))
				if err := node.Map.Set(t.Context(), fmt.Sprint(n), "value"); err != nil {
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
	return func() ([]*fixture.Node, int) {
		testutil.Eventually(t, fmt.Sprintf("all nodes have all %d writes", written), fixture.HaveLen(written, nodes...))
		return nodes, written
	}
}

// A cluster goes from no key to a key through rolling restarts, and then to another key through
// SetKeys. Writes replicate after every step.
func TestRollingKeys(t *testing.T) {
	t.Parallel()
	one, two := clusterKey, []byte("fedcba9876543210")
	withKeys := func(keys ...[]byte) fixture.Option { return func(c *gossip.Config) { c.Keys = keys } }
	nodes, written := startMany(t, 3, withKeys(nil)), 0
	writeEverywhere(t, nodes, &written, "without a key")
	for _, keys := range [][][]byte{{nil, one}, {one, nil}, {one}} {
		for i, old := range nodes {
			addr, others := old.Addr(), slices.Concat(nodes[:i], nodes[i+1:])
			_ = old.Close() // like a crash
			nodes[i] = fixture.Listen(t, old.Name, fixture.Bind(addr), fixture.Join(others...), withKeys(keys...))
			writeEverywhere(t, nodes, &written, fmt.Sprintf("after %s restarted with the keys %q", old.Name, keys))
		}
	}
	for _, keys := range [][][]byte{{one, two}, {two, one}, {two}} {
		for _, n := range nodes {
			fixture.Must(t, n.SetKeys(keys...))
			writeEverywhere(t, nodes, &written, fmt.Sprintf("after %s set the keys %q", n.Name, keys))
		}
	}

	if err := nodes[0].SetKeys([]byte("short")); err == nil {
		t.Error("SetKeys with a key of 5 bytes succeeded, want an error")
	}
	writeEverywhere(t, nodes, &written, "after an invalid key was rejected")
	_ = nodes[0].Close()
	if err := nodes[0].SetKeys(one); !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("SetKeys after Close = %v, want ErrClosed", err)
	}
}

// In FIPS 140-only mode, Start rejects a shared key, and nodes work without one. If FIPS 140-3 mode
// is merely on, they also work with a key. The mode is fixed when a process starts, so the test
// runs itself in a child process for each.
func TestFIPS(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	const mode = "GOSSIP_TEST_FIPS"
	replicate := func(opts ...fixture.Option) {
		nodes := startMany(t, 2, opts...)
		nodes[0].Set(t, "k", "v")
		testutil.Eventually(t, "the other node has the write", nodes[1].Has("k", "v"))
	}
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
		_, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", Key: clusterKey})
		if err == nil || !strings.HasPrefix(err.Error(), "gossip: Config.Key: ") || !strings.Contains(err.Error(), "FIPS 140-only mode") {
			t.Errorf("Start with a key: %v, want an error that names the key and the mode", err)
		}
		replicate()
	case "on":
		replicate(encrypted)
	}
}
