//go:build long || race

package network

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

const sharedName = "web.example"

var sharedTLS = callCA.Config(sharedName)

func sharing(c *tls.Config, name string) fixture.Option {
	return func(cfg *gossip.Config) { cfg.TLS, cfg.TLSSharedName = c, name }
}

func TestSharedCertificate(t *testing.T) {
	t.Parallel()
	a, b, l := startPair(t, sharing(sharedTLS, sharedName))
	large := strings.Repeat("v", 10_000) // needs a link
	a.Set(t, "k", large)
	testutil.Eventually(t, "b has the write", b.Has("k", large))
	if _, far := openCall(t, a, l); far.RemoteAddr().String() != "a" {
		t.Errorf("the caller is %v, want a", far.RemoteAddr())
	}
	var g *group.Group
	for _, n := range []*fixture.Node{a, b} {
		h, err := group.Open(t.Context(), n.Node, "")
		fixture.Must(t, err)
		t.Cleanup(func() { _ = h.Close() })
		g, err = h.Join(t.Context(), "g", group.Config{})
		fixture.Must(t, err)
	}
	testutil.Eventually(t, "the group forms", func() bool { return g.Status().Peers == 1 })
	fixture.Must(t, g.Synced(t.Context()))
}

func TestSharedCertificateReload(t *testing.T) {
	t.Parallel()
	files, next := newTLSFixture(t, callCA, sharedName), newTLSFixture(t, gossiptest.NewAuthority(), sharedName)
	a := fixture.Listen(t, "a", sharing(files.config(), sharedName))
	files.write(files.Cert, next.read(next.Cert))
	files.write(files.Key, next.read(next.Key))
	files.write(files.CA, next.read(next.CA))
	fixture.Must(t, a.Reload(t.Context()))
	b := fixture.Listen(t, "b", sharing(next.config(), sharedName), fixture.Join(a))
	a.Set(t, "k", "v")
	testutil.Eventually(t, "b has the write", b.Has("k", "v"))
}

// A node with another certificate does not even become a member, whichever side dials.
func TestSharedCertificateStrangers(t *testing.T) {
	t.Parallel()
	foreign := gossiptest.NewAuthority().Config(sharedName)
	foreign.RootCAs = callCA.Pool()
	for name, option := range map[string]fixture.Option{
		"own name":   certified,
		"other name": sharing(callCA.Config("db.example"), "db.example"),
		"other CA":   sharing(foreign, sharedName),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := fixture.Listen(t, "a", sharing(sharedTLS, sharedName)), fixture.Listen(t, "b", option)
			for from, to := range map[*fixture.Node]*fixture.Node{a: b, b: a} {
				if _, err := from.Join(t.Context(), to.Status().Addr); err == nil || !strings.Contains(err.Error(), "certificate") {
					t.Errorf("Join = %v, want a refused certificate", err)
				}
			}
			if len(a.Members()) != 1 || len(b.Members()) != 1 {
				t.Errorf("the members are %v and %v, want each node alone", a.Members(), b.Members())
			}
		})
	}
}

func TestSharedCertificateConfig(t *testing.T) {
	t.Parallel()
	serverName := sharedTLS.Clone()
	serverName.ServerName = sharedName
	for want, cfg := range map[string]gossip.Config{
		"Config.TLSSharedName: requires TLS": {Name: "a", TLSSharedName: sharedName},
		"not for the shared name":            {Name: "a", TLSSharedName: sharedName, TLS: callCA.Config("a")},
		"set Config.TLSSharedName":           {Name: "a", TLS: serverName},
	} {
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate = %v, want %q", err, want)
		}
	}
}
