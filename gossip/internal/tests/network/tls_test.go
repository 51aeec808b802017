package network

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

func withTLS(c *tls.Config) fixture.Option { return func(cfg *gossip.Config) { cfg.TLS = c } }

// A tlsFixture is a node's TLS files in a new directory.
type tlsFixture struct {
	gossip.TLSFiles
	t *testing.T
}

func newTLSFixture(t *testing.T, ca *gossiptest.Authority, name string) tlsFixture {
	t.Helper()
	files, err := ca.Write(t.TempDir(), name, ca.Config(name).Certificates[0])
	fixture.Must(t, err)
	return tlsFixture{files, t}
}

func (f tlsFixture) config() *tls.Config {
	f.t.Helper()
	c, err := f.Config()
	fixture.Must(f.t, err)
	return c
}

func (f tlsFixture) read(path string) []byte {
	f.t.Helper()
	b, err := os.ReadFile(path)
	fixture.Must(f.t, err)
	return b
}

func (f tlsFixture) write(path string, parts ...[]byte) {
	f.t.Helper()
	fixture.Must(f.t, os.WriteFile(path, slices.Concat(parts...), 0o600))
}

func TestTLSFilesIncomplete(t *testing.T) {
	t.Parallel()
	f := newTLSFixture(t, gossiptest.NewAuthority(), "a")
	paths := []string{f.Cert, f.Key, f.CA}
	for _, path := range paths {
		whole := f.read(path)
		for _, size := range []int{0, 8, len(whole) / 2, len(whole) - 4} {
			f.write(path, whole[:size])
			if _, err := f.Config(); err == nil || !strings.Contains(err.Error(), path) {
				t.Errorf("%d bytes of %s: got %v, want an error that names the file", size, path, err)
			}
		}
		f.write(path, []byte("\ufeff"), bytes.ReplaceAll(whole, []byte("\n"), []byte("\r\n")))
		f.config()
	}
	for _, path := range paths {
		f.write(path)
	}
	if _, err := f.Config(); err == nil {
		t.Error("three empty files: got no error")
	}
}

// Callbacks that the program sets apply in both directions, also after a reload.
func TestTLSFilesKeepCallbacks(t *testing.T) {
	t.Parallel()
	for name, derive := range map[string]func(c *tls.Config, set func(*tls.Config)) *tls.Config{
		"result": func(c *tls.Config, set func(*tls.Config)) *tls.Config { set(c); return c },
		"clone":  func(c *tls.Config, set func(*tls.Config)) *tls.Config { c = c.Clone(); set(c); return c },
		"wrapped": func(c *tls.Config, set func(*tls.Config)) *tls.Config {
			set(c)
			return &tls.Config{GetConfigForClient: c.GetConfigForClient}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ca := gossiptest.NewAuthority()
			f := newTLSFixture(t, gossiptest.NewAuthority(), "a")
			var clock atomic.Bool
			var checked, banned sync.Map
			c := derive(f.config(), func(c *tls.Config) {
				c.Time = func() time.Time { clock.Store(true); return time.Now() }
				c.VerifyPeerCertificate = func(_ [][]byte, chains [][]*x509.Certificate) error {
					checked.Store(chains[0][0].DNSNames[0], true)
					return nil
				}
				c.VerifyConnection = func(s tls.ConnectionState) error {
					peer := s.VerifiedChains[0][0].DNSNames[0]
					_, ok := checked.Load(peer)
					banned.Store(peer, ok)
					return errors.New("banned")
				}
			})
			next := newTLSFixture(t, ca, "a")
			f.write(f.Cert, f.read(next.Cert))
			f.write(f.Key, f.read(next.Key))
			f.write(f.CA, f.read(next.CA))

			seed := fixture.Listen(t, "seed", withTLS(ca.Config("seed")))
			a := fixture.Listen(t, "a", withTLS(c), fixture.Join(seed))
			fixture.Listen(t, "joiner", withTLS(ca.Config("joiner")), fixture.Join(a))
			for _, peer := range []string{"seed", "joiner"} {
				testutil.Eventually(t, "both callbacks have seen "+peer, func() bool { ok, _ := banned.Load(peer); return ok == true })
			}
			if peers := a.Status().Peers; peers > 0 || !clock.Load() {
				t.Errorf("%d peers, Time called: %v; want 0 and true", peers, clock.Load())
			}
		})
	}
}

// A plain crypto/tls server also uses the fields that are set on a clone.
func TestTLSFilesInOtherServers(t *testing.T) {
	t.Parallel()
	ca := gossiptest.NewAuthority()
	server, client := newTLSFixture(t, ca, "a").config().Clone(), newTLSFixture(t, ca, "b").config()
	server.NextProtos, client.NextProtos, client.ServerName = []string{"h2"}, []string{"h2"}, "a"
	server.SessionTicketsDisabled = true
	near, far := net.Pipe()
	defer near.Close()
	done := make(chan error, 1)
	go func() { done <- tls.Server(far, server).HandshakeContext(t.Context()) }()
	c := tls.Client(near, client)
	if err := errors.Join(c.HandshakeContext(t.Context()), <-done); err != nil || c.ConnectionState().NegotiatedProtocol != "h2" {
		t.Errorf("got protocol %q and error %v, want h2", c.ConnectionState().NegotiatedProtocol, err)
	}
}

// A CA that is no longer in the file loses trust, whatever else is wrong with the files.
func TestTLSFilesWithdrawCAs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cas := []*gossiptest.Authority{gossiptest.NewAuthority(), gossiptest.NewAuthority()}
		f := newTLSFixture(t, cas[0], "a")
		cert, kept, removed := f.read(f.Cert), f.read(f.CA), f.read(newTLSFixture(t, cas[1], "b").CA)
		c := f.config()
		expect := func(when string, fails bool, want ...bool) {
			t.Helper()
			if err := gossip.ReloadTLS(c); (err != nil) != fails {
				t.Errorf("%s: ReloadTLS = %v, want failure: %v", when, err, fails)
			}
			now, err := c.GetConfigForClient(&tls.ClientHelloInfo{})
			if err != nil || now.RootCAs == nil || now.ClientCAs != now.RootCAs || len(now.Certificates) != 1 {
				t.Fatalf("%s: got %+v, %v; want a certificate and pools", when, now, err)
			}
			for i, ca := range cas {
				if _, err := ca.Config("peer").Certificates[0].Leaf.Verify(x509.VerifyOptions{Roots: now.RootCAs}); (err == nil) != want[i] {
					t.Errorf("%s: verification with CA %d = %v, want trust: %v", when, i, err, want[i])
				}
			}
		}
		for name, tt := range map[string]struct {
			damage     func()
			soon, late []bool
		}{
			"certificate unusable": {func() { f.write(f.Cert); f.write(f.CA, kept) }, []bool{true, false}, []bool{true, false}},
			"CA file truncated":    {func() { f.write(f.CA, kept, removed[:100]) }, []bool{true, true}, []bool{true, false}},
			"CA file empty":        {func() { f.write(f.CA) }, []bool{true, true}, []bool{false, false}},
			"CA file deleted":      {func() { _ = os.Remove(f.CA) }, []bool{true, true}, []bool{false, false}},
		} {
			f.write(f.Cert, cert)
			f.write(f.CA, kept, removed)
			expect("before "+name, false, true, true)
			tt.damage()
			expect(name, true, tt.soon...)
			time.Sleep(10 * time.Second) // virtual time
			expect(name+" for 10 s", true, tt.late...)
		}
	})
}

func TestTLSReloadIsVisible(t *testing.T) {
	t.Parallel()
	ca := gossiptest.NewAuthority()
	f, next := newTLSFixture(t, ca, "a"), newTLSFixture(t, ca, "a")
	var log fixture.Log
	n := fixture.Listen(t, "a", withTLS(f.config().Clone()), log.Use)
	f.write(f.Cert)
	if err := n.Reload(t.Context()); err == nil {
		t.Error("Reload with an empty certificate file: got no error")
	}
	if got := n.Status().FailedReloads; len(got) != 1 || got[0].Source != "tls" || !strings.Contains(got[0].Cause, f.Cert) {
		t.Errorf("FailedReloads = %v, want the source tls and the file's name", got)
	}
	testutil.Eventually(t, "the failure is logged", log.Has("cannot reload"))
	f.write(f.Cert, f.read(next.Cert))
	f.write(f.Key, f.read(next.Key))
	if err := n.Reload(t.Context()); err != nil || len(n.Status().FailedReloads) > 0 {
		t.Errorf("after the repair: Reload = %v, FailedReloads = %v; want neither", err, n.Status().FailedReloads)
	}
	testutil.Eventually(t, "the success is logged", log.Has("reloaded the TLS files"))
}
