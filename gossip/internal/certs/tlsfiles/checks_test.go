package tlsfiles

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testca"
)

// loadServer returns a configuration from files, without a CA.
func loadServer(t *testing.T, cert tls.Certificate, ca *testca.Authority) *tls.Config {
	t.Helper()
	dir := t.TempDir()
	f := Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	if err := ca.Write(cert, f.Cert, f.Key, filepath.Join(dir, "ca")); err != nil {
		t.Fatal(err)
	}
	c, err := f.Config()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A bufferedConn takes each write from a pipe at once. Otherwise a client could still be writing
// when the server sends an alert, and both would block.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.in.Read(b) }

// admits reports whether a server completes a handshake with a client that presents cert.
func admits(server *tls.Config, cert tls.Certificate) bool {
	near, far := net.Pipe()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer near.Close()
	wg.Go(func() {
		defer far.Close()
		io.Copy(io.Discard, tls.Client(far, &tls.Config{
			InsecureSkipVerify:   true,
			CurvePreferences:     []tls.CurveID{tls.X25519},
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
		}))
	})
	return tls.Server(bufferedConn{near, bufio.NewReader(near)}, server).Handshake() == nil
}

// refusing returns a policy whose verifier refuses one certificate. The verifiers of all results
// share their code.
func refusing(cert tls.Certificate, atConnection bool) func(*tls.Config) {
	verify := func(raw [][]byte, _ [][]*x509.Certificate) error {
		if string(raw[0]) == string(cert.Leaf.Raw) {
			return errors.New("refused")
		}
		return nil
	}
	return func(c *tls.Config) {
		c.ClientAuth = tls.RequireAnyClientCert
		if atConnection {
			c.VerifyConnection = func(s tls.ConnectionState) error { return verify([][]byte{s.PeerCertificates[0].Raw}, nil) }
		} else {
			c.VerifyPeerCertificate = verify
		}
	}
}

// A clone whose Certificates were replaced, as ServeTLS does, admits exactly the clients that
// crypto/tls admits under both its own policy and the original's.
func TestModifiedCloneKeepsClientChecks(t *testing.T) {
	ca, otherCA := testca.NewAuthority(), testca.NewAuthority()
	until := time.Now().Add(time.Hour)
	own := []tls.Certificate{ca.Issue(until, "server")}
	clients := map[string]tls.Certificate{"anonymous": {}, "amy": ca.Issue(until, "amy"), "bob": otherCA.Issue(until, "bob")}
	trusting := func(auth tls.ClientAuthType, ca *testca.Authority) func(*tls.Config) {
		return func(c *tls.Config) { c.ClientAuth, c.ClientCAs = auth, ca.Pool() }
	}
	policies := map[string]func(*tls.Config){
		"optional":              trusting(tls.RequestClientCert, ca),
		"amy's CA, if given":    trusting(tls.VerifyClientCertIfGiven, ca),
		"bob's CA":              trusting(tls.RequireAndVerifyClientCert, otherCA),
		"not amy's connection":  refusing(clients["amy"], true),
		"not bob's connection":  refusing(clients["bob"], true),
		"not amy's certificate": refusing(clients["amy"], false),
		"not bob's certificate": refusing(clients["bob"], false),
		"none":                  func(*tls.Config) {},
	}

	allowed := map[[2]string]bool{}
	for name, policy := range policies {
		plain := &tls.Config{Certificates: own}
		policy(plain)
		for client, cert := range clients {
			allowed[[2]string{name, client}] = admits(plain, cert)
		}
	}

	for first, originalPolicy := range policies {
		original := loadServer(t, own[0], ca)
		originalPolicy(original)
		for second, clonePolicy := range policies {
			clone := original.Clone()
			clone.Certificates = own
			clonePolicy(clone)
			for client, cert := range clients {
				want := allowed[[2]string{first, client}] && allowed[[2]string{second, client}]
				if got := admits(clone, cert); got != want {
					t.Errorf("original %q, clone %q: admits %s = %t, want %t", first, second, client, got, want)
				}
			}
		}
	}
}

func TestInheritedVerifierRunsOnce(t *testing.T) {
	ca := testca.NewAuthority()
	cert := ca.Issue(time.Now().Add(time.Hour), "server")
	original := loadServer(t, cert, ca)
	calls := 0
	original.VerifyConnection = func(tls.ConnectionState) error {
		calls++
		return nil
	}

	clone := original.Clone()
	clone.Certificates = []tls.Certificate{cert}
	if ok := admits(clone, tls.Certificate{}); !ok || calls != 1 {
		t.Errorf("admits = %t after %d calls, want true after 1", ok, calls)
	}
}
