//go:build long

package network

import (
	"crypto/tls"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// Certificates and keys rotate repeatedly while the nodes write. Every write succeeds, and reaches
// all nodes.
func TestRotation(t *testing.T) {
	t.Parallel()
	names := []string{"n0", "n1", "n2"}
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
		converge := rotate(t, len(names), func(c *gossip.Config) { c.TLS = certs[c.Name] }, func([]*fixture.Node, int) { renew(short) })
		renew(time.Hour)
		nodes, written := converge()

		// Every node accepts new connections after its first certificate has expired.
		testutil.Eventually(t, "the first certificates have expired", func() bool { return time.Now().After(firstExpiry) })
		for i, n := range nodes {
			name := fmt.Sprint("newcomer", i)
			late := fixture.Listen(t, name, withTLS(ca.Config(name)), fixture.Join(n))
			testutil.Eventually(t, name+" has all writes", fixture.HaveLen(written, late))
		}
	})
	t.Run("keys", func(t *testing.T) {
		t.Parallel()
		key := func(i int) []byte { return fmt.Appendf(nil, "key %012d", i) }
		converge := rotate(t, len(names), func(c *gossip.Config) { c.Key = key(0) }, func(nodes []*fixture.Node, step int) {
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
