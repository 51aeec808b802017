package tlsfiles

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

func writeFile(t *testing.T, path, kind string, der []byte) {
	t.Helper()
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
}

// issue writes a new self-signed certificate as both the certificate and the CA, and returns it.
func issue(t *testing.T, f Files) []byte {
	t.Helper()
	public, private, keyErr := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(keyErr, certErr, err); err != nil {
		t.Fatal(err)
	}
	writeFile(t, f.Cert, "CERTIFICATE", cert)
	writeFile(t, f.CA, "CERTIFICATE", cert)
	writeFile(t, f.Key, "PRIVATE KEY", key)
	return cert
}

// A configuration follows its files. A bad key leaves the previous one in use, and a bad CA file
// does so only for caGrace.
func TestConfigFollowsFiles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f := Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
		issue(t, f)
		c, err := f.Config()
		if err != nil {
			t.Fatal(err)
		}
		cert := issue(t, f)
		check := func(when string, wantErr, wantCA bool) {
			t.Helper()
			if err := Reload(c.Clone()); (err != nil) != wantErr {
				t.Errorf("%s: Reload = %v, want an error: %v", when, err, wantErr)
			}
			current, err := c.GetConfigForClient(nil)
			if err != nil {
				t.Fatal(err)
			}
			hasCert, hasCA := bytes.Equal(current.Certificates[0].Certificate[0], cert), !current.ClientCAs.Equal(x509.NewCertPool())
			if !hasCert || hasCA != wantCA {
				t.Errorf("%s: has the new certificate: %v, trusts a CA: %v, want true and %v", when, hasCert, hasCA, wantCA)
			}
		}
		check("after a renewal", false, true)
		writeFile(t, f.Key, "PRIVATE KEY", nil)
		writeFile(t, f.CA, "CERTIFICATE", nil)
		check("with damaged files", true, true)
		time.Sleep(caGrace)
		check("after the grace period", true, false)
	})
}

// Windows PowerShell appends UTF-16 to any file. The reload then fails, but the CAs that precede
// that text remain trusted.
func TestCAAppendedInAnotherEncoding(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f := Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issue(t, f)})
		c, err := f.Config()
		if err != nil {
			t.Fatal(err)
		}

		mixed := bytes.Clone(ca)
		for _, b := range ca {
			mixed = append(mixed, b, 0)
		}
		if err := os.WriteFile(f.CA, mixed, 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := Reload(c); err == nil || !strings.Contains(err.Error(), "mixes encodings") {
				t.Errorf("Reload = %v, want an error that names the mixed encodings", err)
			}
			time.Sleep(caGrace)
		}

		current, err := c.GetConfigForClient(nil)
		if err != nil || !current.ClientCAs.Equal(c.ClientCAs) {
			t.Errorf("got error %v or other CAs, want the first CA", err)
		}
	})
}

func TestOtherConfigHasNoFiles(t *testing.T) {
	for _, c := range []*tls.Config{nil, {MinVersion: tls.VersionTLS13}} {
		if err, f := Reload(c), Reloader(c, nil); err != nil || f != nil {
			t.Errorf("Reload = %v, and Reloader returned a function: %v, want neither", err, f != nil)
		}
	}
}
