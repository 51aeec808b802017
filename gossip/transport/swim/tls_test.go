package swim_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

var authority = gossiptest.NewAuthority()

// certified gives a node a certificate.
func certified(c *swim.Config) { c.TLS = authority.Config(c.Name) }

// Nodes with certificates find each other, probe each other in every way, and refuse nothing. Who
// listens learns no name and no message, over connections or in packets.
func TestCertificates(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		tape := newTape(nw)
		nodes := map[string]*swim.Transport{}
		seed := ""
		for _, name := range []string{"node-a", "node-b", "node-c"} {
			cfg := nw.config(name)
			certified(&cfg)
			if seed != "" {
				cfg.Join = []string{seed}
			}
			nodes[name] = start(t, cfg)
			tape.record(nodes[name])
			if seed == "" {
				seed = tape.relay(nodes[name].Addr())
			}
		}
		for _, n := range nodes {
			for name := range nodes {
				await(t, n, name, transport.Alive)
			}
		}
		a, b := nodes["node-a"], nodes["node-b"]
		reaches(t, a, b, "node-b")
		testutil.Eventually(t, "a datagram arrives", func() bool {
			_ = a.Send("node-b", transport.Datagram, []byte("a datagram of words"))
			return b.Counters()["datagrams_in"] > 0
		})
		if err := b.Ask(a.Addr()); err != nil {
			t.Error(err)
		}
		packets, streams := tape.recorded()
		for _, said := range append(append(packets, streams...), tape.answered()...) {
			for _, secret := range []string{"node-", "words", "hello"} {
				if bytes.Contains(said, []byte(secret)) {
					t.Errorf("%q is to be read in %q", secret, said)
				}
			}
		}
		for name, n := range nodes {
			if c := n.Counters(); c["reject_certificate"]+c["reject_key"]+c["reject_label"]+c["reject_malformed"] > 0 {
				t.Errorf("%s has refused something: %v", name, c)
			}
		}
		kill(b)
		await(t, a, "node-b", transport.Failed)
	})
}

// Who has no good certificate does not join, and both sides say why.
func TestStrangersWithCertificates(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		set  func(*swim.Config)
		want string
	}{
		"foreign": {func(c *swim.Config) { c.TLS = gossiptest.NewAuthority().Config(c.Name) }, "unknown authority"},
		"expired": {func(c *swim.Config) {
			certified(c)
			c.TLS.Certificates[0] = authority.Issue(time.Now().Add(-time.Minute), c.Name)
		}, "expired certificate"},
		"key":  {func(c *swim.Config) { c.Key = make([]byte, 16) }, "has none"},
		"none": {func(*swim.Config) {}, "has none"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := fast("a")
			certified(&cfg)
			a := start(t, cfg)
			cfg = fast("b", a.Addr())
			tt.set(&cfg)
			b := start(t, cfg)
			testutil.Eventually(t, "both know why", func() bool {
				seeds := b.FailedSeeds()
				return len(seeds) == 1 && seeds[0].Foreign && strings.Contains(seeds[0].Cause, tt.want) && refusals(a) > 0
			})
			if list, _ := a.Members(); len(list) > 1 {
				t.Errorf("a has members: %v", list)
			}
		})
	}
}

// A cluster changes from a key to certificates one node at a time, by restarts: all find each
// other at once. When all have certificates the key can go.
func TestFromKeyToCertificates(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		key := []byte("0123456789abcdef")
		nodes := map[string]*swim.Transport{}
		names := []string{"a", "b", "c"}
		begin := func(name string, set func(*swim.Config)) {
			cfg := nw.config(name)
			if old := nodes[name]; old != nil {
				cfg.Bind = old.Addr()
				_ = old.Close(t.Context())
				delete(nodes, name)
			}
			for _, n := range nodes {
				cfg.Join = append(cfg.Join, n.Addr())
			}
			set(&cfg)
			nodes[name] = start(t, cfg)
			for _, n := range nodes {
				for name := range nodes {
					await(t, n, name, transport.Alive)
				}
			}
			for to, n := range nodes {
				if to != name {
					reaches(t, nodes[name], n, to)
					reaches(t, n, nodes[name], name)
				}
			}
		}
		for _, set := range []func(*swim.Config){
			func(c *swim.Config) { c.Key = key },
			func(c *swim.Config) { c.Key = key; certified(c) },
			certified,
		} {
			for _, name := range names {
				begin(name, set)
			}
		}
	})
}

// Of two processes of one name with certificates the later one gives up.
func TestNameTakenWithCertificates(t *testing.T) {
	t.Parallel()
	cfg := fast("a")
	certified(&cfg)
	a := start(t, cfg)
	cfg = fast("b", a.Addr())
	certified(&cfg)
	b := start(t, cfg)
	await(t, b, "a", transport.Alive)
	cfg = fast("a", b.Addr())
	certified(&cfg)
	if tr, err := swim.Start(t.Context(), cfg); !errors.Is(err, swim.ErrNameTaken) {
		t.Errorf("a second a: %v, want ErrNameTaken", err)
		if err == nil {
			kill(tr)
		}
	}
}

func TestBadCertificates(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]*tls.Config{
		"no certificate":     {RootCAs: authority.Pool()},
		"no RootCAs":         {Certificates: authority.Config("a").Certificates},
		`not for node "a"`:   authority.Config("b"),
		"InsecureSkipVerify": {InsecureSkipVerify: true, Certificates: authority.Config("a").Certificates},
	} {
		cfg := fast("a")
		cfg.TLS = c
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "TLS") || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error about TLS with %q", err, want)
		}
	}
}

// Who begins a handshake and says no more has no bad certificate: it has stalled.
func TestHandshakeThatStalls(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		certified(&cfg)
		cfg.TCPTimeout = 100 * time.Millisecond
		a := start(t, cfg)
		c, err := nw.Dial(t.Context(), a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()               // nothing is to be read
		if _, err := c.Write([]byte{22}); err != nil { // begins a record of TLS
			t.Fatal(err)
		}
		testutil.Eventually(t, "the connection is given up", func() bool { return refusals(a) > 0 })
		if n := a.Counters(); n["reject_stalled"] != 1 || n["reject_certificate"] != 0 {
			t.Errorf("want one that stalled: %v", n)
		}
	})
}
