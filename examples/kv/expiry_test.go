package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// The daemon reports a certificate in the same way whether or not gossip also uses it.
func TestCertificateExpiry(t *testing.T) {
	t.Parallel()
	ca := gossiptest.NewAuthority()
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}, DisableKeepAlives: true}}
	for _, use := range []string{"gossip", "https"} {
		// The certificates are an hour old.
		for left, overdue := range map[time.Duration]bool{5 * time.Minute: true, 15 * time.Minute: false} {
			cert := ca.Issue(time.Now().Add(left), "a")
			files, err := ca.Write(t.TempDir(), "a", cert)
			if err != nil {
				t.Fatal(err)
			}
			flags := []string{"-tls-cert", files.Cert, "-tls-key", files.Key}
			if use == "gossip" {
				flags = append(flags, "-tls-ca", files.CA)
			}
			addr, log := serveDaemon(t, flags...)
			resp, err := client.Get("https://" + addr + "/metrics")
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			want := fmt.Sprintf(`scuttlebutt_certificate_expiry_timestamp_seconds{node="a",overdue="%t",use=%q} %v`,
				overdue, use, float64(cert.Leaf.NotAfter.Unix()))
			if err != nil || !strings.Contains(string(body), want) {
				t.Errorf("/metrics lacks %s: %v\n%s", want, err, body)
			}
			warned := func() bool { return strings.Contains(log.String(), `renew it" node=a subject=a expires=`) }
			if overdue {
				gossiptest.Eventually(t, "the warning is logged", warned)
			} else if warned() {
				t.Errorf("%s: a certificate with %v left causes a warning:\n%s", use, left, log)
			}
		}
	}
}

func TestIsOverdue(t *testing.T) {
	for lifetime, notice := range map[time.Duration]time.Duration{30 * day: 3 * day, 88 * day: 22 * day, 365 * day: 30 * day} {
		for left, want := range map[time.Duration]bool{notice + time.Hour: false, notice - time.Hour: true} {
			end := time.Now().Add(left)
			if got := isOverdue(&x509.Certificate{NotBefore: end.Add(-lifetime), NotAfter: end}); got != want {
				t.Errorf("with %v of %v left: isOverdue = %t, want %t", left, lifetime, got, want)
			}
		}
	}
}
