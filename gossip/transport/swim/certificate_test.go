package swim_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// trusted returns a certificate for node a that is good for some uses, and settings that trust it.
func trusted(t *testing.T, uses ...x509.ExtKeyUsage) *tls.Config {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"a"}, ExtKeyUsage: uses,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
}

// A certificate must be good for both ends of a connection, or the node does not start.
func TestUsesOfCertificate(t *testing.T) {
	t.Parallel()
	server, client := x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	for _, tt := range []struct {
		uses []x509.ExtKeyUsage
		want string
	}{
		{nil, ""},
		{[]x509.ExtKeyUsage{client, server}, ""},
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageAny}, ""},
		{[]x509.ExtKeyUsage{server}, "TLS: the certificate is not valid for clients"},
		{[]x509.ExtKeyUsage{client}, "TLS: the certificate is not valid for servers"},
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}, "TLS: the certificate is not valid for servers"},
	} {
		cfg := fast("a")
		cfg.TLS = trusted(t, tt.uses...)
		if err := cfg.Validate(); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("good for %v: %v, want %q", tt.uses, err, tt.want)
		}
		cfg.TLS.InsecureSkipVerify = true // functions of the program say what is good
		cfg.TLS.VerifyConnection = func(tls.ConnectionState) error { return nil }
		if err := cfg.Validate(); err != nil {
			t.Errorf("good for %v, which nobody wants to know: %v", tt.uses, err)
		}
	}
}

// A node whose certificate others refuse says why in its own log: when it starts, and when it has another one.
func TestOwnCertificate(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		const refused = "other nodes refuse this node's certificate"
		good, ago := authority.Config("a").Certificates[0], -time.Minute
		for want, bad := range map[string]tls.Certificate{
			"the certificate expired at ":              authority.Issue(time.Now().Add(ago), "a"),
			"signed by unknown authority":              gossiptest.NewAuthority().Config("a").Certificates[0],
			`is for [\"b\"], not for node`:             authority.Config("b").Certificates[0],
			"the certificate is not valid for clients": trusted(t, x509.ExtKeyUsageServerAuth).Certificates[0],
			"the certificate is not valid before 2":    good,
		} {
			var j journal
			var own atomic.Pointer[tls.Certificate]
			var clock atomic.Int64 // how far it is behind
			own.Store(&good)
			cfg := nw.config("a")
			cfg.Logger, cfg.TLS = j.logger(), &tls.Config{
				RootCAs:        authority.Pool(),
				Time:           func() time.Time { return time.Now().Add(-time.Duration(clock.Load())) },
				GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own.Load(), nil },
			}
			a := start(t, cfg)
			cfg = nw.config("b", a.Addr())
			certified(&cfg)
			b := start(t, cfg)
			testutil.Eventually(t, "they connect", func() bool { return b.Ask(a.Addr()) == nil })
			if told := j.lines(refused); len(told) > 0 {
				t.Fatalf("with a good certificate: %q", told)
			}
			if own.Store(&bad); strings.Contains(want, "before") {
				clock.Store(int64(24 * time.Hour))
			}
			for range 3 {
				_ = b.Ask(a.Addr()) // it refuses a, or a refuses it
			}
			synctest.Wait()
			if len(j.lines(want)) == 0 {
				t.Errorf("the log does not say %q: %q", want, j.lines(""))
			}
			if told := j.lines(refused); len(told) != 1 {
				t.Errorf("told %d times, want once: %q", len(told), told)
			}
		}
		var j journal
		cfg := nw.config("a")
		cfg.Logger, cfg.TLS = j.logger(), &tls.Config{RootCAs: authority.Pool(), Certificates: []tls.Certificate{authority.Issue(time.Now().Add(ago), "a")}}
		start(t, cfg)
		testutil.Eventually(t, "a node that starts says that its certificate has expired", func() bool { return len(j.lines("the certificate expired at ")) == 1 })
	})
}

// Handshakes with different certificates overtake each other while one is replaced. Each bad one is told once.
func TestOwnCertificatesInTurn(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		var j journal
		cfg := nw.config("a")
		certified(&cfg)
		cfg.Logger = j.logger()
		a := start(t, cfg)
		settings := map[rune]*tls.Config{}
		for _, name := range "babcbacd" {
			if settings[name] == nil {
				settings[name] = authority.Config(string(name))
				settings[name].ClientAuth = tls.RequireAndVerifyClientCert
			}
			a.LookAtOwn(settings[name])
		}
		synctest.Wait()
		for _, name := range "bcd" {
			if told := j.lines(fmt.Sprintf(`[\"%c\"]`, name)); len(told) != 1 {
				t.Errorf("the certificate of %c was logged %d times, want once: %q", name, len(told), told)
			}
		}
		if told := j.lines("refuse this node's certificate"); len(told) != 3 {
			t.Errorf("told %d times, want once each of b, c and d: %q", len(told), told)
		}
	})
}

// The authority changes while nodes run, one file after the other: first all trust both authorities, then they
// get new certificates, and then they forget the old authority. A node that gets all at once is cut off.
func TestAuthorityChanges(t *testing.T) {
	t.Parallel()
	write := func(ca *gossiptest.Authority, name string) gossip.TLSFiles {
		files, err := ca.Write(t.TempDir(), name, ca.Config(name).Certificates[0])
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	replace := func(path string, with ...string) {
		var all []byte
		for _, from := range with {
			b, err := os.ReadFile(from)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, b...)
		}
		if err := os.WriteFile(path, all, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	old, next := gossiptest.NewAuthority(), gossiptest.NewAuthority()
	names, files, fresh, nodes := []string{"a", "b"}, map[string]gossip.TLSFiles{}, map[string]gossip.TLSFiles{}, map[string]*swim.Transport{}
	for _, name := range names {
		files[name], fresh[name] = write(old, name), write(next, name)
		cfg := fast(name)
		var err error
		if cfg.TLS, err = files[name].Config(); err != nil {
			t.Fatal(err)
		}
		nodes[name] = start(t, cfg)
	}
	meet := func() error { return errors.Join(nodes["a"].Ask(nodes["b"].Addr()), nodes["b"].Ask(nodes["a"].Addr())) }
	for step, change := range []func(name string){
		func(name string) { replace(files[name].CA, files[name].CA, fresh[name].CA) },
		func(name string) { replace(files[name].Cert, fresh[name].Cert) },
		func(name string) { replace(files[name].Key, fresh[name].Key) },
		func(name string) { replace(files[name].CA, fresh[name].CA) },
	} {
		for _, name := range names {
			change(name)
			testutil.Eventually(t, fmt.Sprintf("they meet after step %d of %s", step, name), func() bool { return meet() == nil })
		}
	}
	third := write(gossiptest.NewAuthority(), "a")
	replace(files["a"].Cert, third.Cert)
	replace(files["a"].Key, third.Key)
	replace(files["a"].CA, third.CA)
	if meet() == nil {
		t.Error("they meet without a common authority")
	}
}
