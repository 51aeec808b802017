package certexpiry

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/tlsfiles"
)

const year = 365 * day

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// issue returns a certificate with the given age and remaining time. Without an issuer, it is self-signed.
func issue(t *testing.T, name string, age, left time.Duration, issuer *tls.Certificate) *tls.Certificate {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-age), NotAfter: time.Now().Add(left),
		IsCA: name != "leaf", BasicConstraintsValid: true,
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, public, issuer.PrivateKey)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}
}

func inMemory(own *tls.Certificate, cas ...*tls.Certificate) *tls.Config {
	pool := x509.NewCertPool()
	for _, ca := range cas {
		pool.AddCert(ca.Leaf)
	}
	return &tls.Config{Certificates: []tls.Certificate{*own}, RootCAs: pool}
}

func inFiles(t *testing.T, own *tls.Certificate, cas ...*tls.Certificate) *tls.Config {
	t.Helper()
	write := func(kind string, blocks ...[]byte) string {
		var text []byte
		for _, der := range blocks {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
		}
		name := filepath.Join(t.TempDir(), "file.pem")
		must(t, os.WriteFile(name, text, 0o600))
		return name
	}
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	must(t, err)
	var roots [][]byte
	for _, ca := range cas {
		roots = append(roots, ca.Leaf.Raw)
	}
	files := tlsfiles.Files{Cert: write("CERTIFICATE", own.Certificate...), Key: write("PRIVATE KEY", key), CA: write("CERTIFICATE", roots...)}
	c, err := files.Config()
	must(t, err)
	return c
}

func TestIsOverdue(t *testing.T) {
	now := time.Now()
	for lifetime, notice := range map[time.Duration]time.Duration{
		time.Hour: 6 * time.Minute,
		30 * day:  3 * day,
		32 * day:  32 * day / 10,
		88 * day:  22 * day,
		year:      30 * day,
		10 * year: 30 * day,
	} {
		c := &x509.Certificate{NotBefore: now, NotAfter: now.Add(lifetime)}
		for left, want := range map[time.Duration]bool{notice: false, notice - time.Second: true, -time.Hour: true} {
			if got := isOverdue(c, c.NotAfter.Add(-left)); got != want {
				t.Errorf("with %v of %v left: isOverdue = %t, want %t", left, lifetime, got, want)
			}
		}
	}
}

func TestReport(t *testing.T) {
	ca := issue(t, "ca", year, 9*year, nil)
	oldCA := issue(t, "ca", 10*year, 5*day, nil)
	expiredCA := issue(t, "ca", 10*year, -day, nil)
	otherCA := issue(t, "clients", 10*year, 6*day, nil)
	intermediate := issue(t, "intermediate", year, 7*day, ca)
	fresh := issue(t, "leaf", time.Hour, day, ca)
	old := issue(t, "leaf", year, 2*time.Hour, ca)
	ofOldCA := issue(t, "leaf", time.Hour, day, oldCA)
	ofExpiredCA := issue(t, "leaf", 2*day, year, expiredCA)
	ofIntermediate := issue(t, "leaf", time.Hour, day, intermediate)
	ofIntermediate.Certificate = append(ofIntermediate.Certificate, intermediate.Leaf.Raw)
	unverified := &tls.Config{
		Certificates: []tls.Certificate{*old}, InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error { return nil },
	}
	none := new(tls.Certificate)

	for name, tt := range map[string]struct {
		config          *tls.Config
		onTime, overdue *tls.Certificate
	}{
		"short-lived":          {inMemory(fresh, ca), fresh, none},
		"old certificate":      {inMemory(old, ca), ca, old},
		"old CA":               {inMemory(ofOldCA, oldCA), ofOldCA, oldCA},
		"expired CA":           {inMemory(ofExpiredCA, expiredCA), ofExpiredCA, expiredCA},
		"old intermediate":     {inMemory(ofIntermediate, ca), ofIntermediate, intermediate},
		"verified by callback": {unverified, none, old},
		"another CA in a file": {inFiles(t, fresh, ca, otherCA), fresh, otherCA},
		"replaced CA":          {inFiles(t, fresh, oldCA, ca), fresh, none},
		"replaced CA in use":   {inFiles(t, ofOldCA, oldCA, ca), ofOldCA, oldCA},
	} {
		got := NewWatcher(t.Context(), tt.config, slog.New(slog.DiscardHandler)).Report()
		if !got.OnTime.Equal(tt.onTime.Leaf) {
			t.Errorf("%s: on time is %s, want %s", name, summary(got.OnTime), summary(tt.onTime.Leaf))
		}
		if !got.Overdue.Equal(tt.overdue.Leaf) {
			t.Errorf("%s: overdue is %s, want %s", name, summary(got.Overdue), summary(tt.overdue.Leaf))
		}
	}
}

func summary(c *x509.Certificate) string {
	if c == nil {
		return "none"
	}
	return describe(c) + " until " + c.NotAfter.String()
}

func TestWarnsOnlyOfLateRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := issue(t, "ca", 0, year, nil)
		var own atomic.Pointer[tls.Certificate]
		renew := func() { own.Store(issue(t, "leaf", 0, 10*time.Minute, ca)) }
		renew()
		config := inMemory(own.Load(), ca)
		config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own.Load(), nil }
		var log bytes.Buffer
		w := NewWatcher(t.Context(), config, slog.New(slog.NewTextHandler(&log, nil)))
		go w.Run(t.Context().Done())
		check := func(after time.Duration, overdue bool, warnings int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := w.Report().Overdue; (got != nil) != overdue {
				t.Errorf("overdue is %s, want one: %t", summary(got), overdue)
			}
			if got := strings.Count(log.String(), `subject="CN=leaf"`); got != warnings {
				t.Errorf("got %d warnings, want %d:\n%s", got, warnings, &log)
			}
		}

		for range 3 {
			check(9*time.Minute, false, 0)
			renew()
		}
		check(9*time.Minute+checkInterval, true, 1)
		check(5*time.Minute, true, 1)
		renew()
		check(checkInterval, false, 1)
	})
}

func TestWarningIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		own := issue(t, "leaf", year, 10*day, nil)
		w := NewWatcher(t.Context(), inMemory(own, own), slog.New(slog.NewTextHandler(&log, nil)))
		for range 50 {
			time.Sleep(time.Hour)
			w.update([]*x509.Certificate{own.Leaf})
		}
		if got := strings.Count(log.String(), "expires soon"); got != 3 {
			t.Errorf("got %d warnings in 50 hours, want 3:\n%s", got, &log)
		}
	})
}

// A CA that is overdue does not keep the node's own certificate out of the log.
func TestWarnsOfEachCertificate(t *testing.T) {
	ca := issue(t, "ca", year, 9*year, nil)
	var log bytes.Buffer
	config := inFiles(t, issue(t, "leaf", year, 2*day, ca), ca, issue(t, "former", 10*year, -day, nil))
	NewWatcher(t.Context(), config, slog.New(slog.NewTextHandler(&log, nil)))
	for _, subject := range []string{"CN=leaf", "CN=former"} {
		if got := strings.Count(log.String(), subject); got != 1 {
			t.Errorf("got %d warnings for %s, want 1:\n%s", got, subject, &log)
		}
	}
}

// A certificate becomes overdue even if its source fails or hangs. Run waits for the program's callback.
func TestBrokenSource(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			own := issue(t, "leaf", 0, 10*time.Minute, nil)
			config := inMemory(own, own)
			var isBroken, isRunning atomic.Bool
			config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
				if !isBroken.Load() {
					return own, nil
				}
				if hangs {
					isRunning.Store(true)
					defer isRunning.Store(false)
					<-hello.Context().Done()
					time.Sleep(time.Second)
				}
				return nil, errors.New("the source is down")
			}
			w := NewWatcher(t.Context(), config, slog.New(slog.DiscardHandler))
			isBroken.Store(true)
			done := make(chan struct{})
			time.AfterFunc(10*time.Minute, func() { close(done) })
			w.Run(done)
			if got := w.Report().Overdue; got == nil || isRunning.Load() {
				t.Errorf("hangs = %t: overdue is %s, and the callback is running: %t; want the certificate and false", hangs, summary(got), isRunning.Load())
			}
		})
	}
}
