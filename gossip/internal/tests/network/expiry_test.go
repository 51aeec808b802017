//go:build long || race

package network

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testca"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A node reports its certificate, even if the program has started and wrapped the transport.
func TestCertificateExpiryIsReported(t *testing.T) {
	t.Parallel()
	ca := testca.NewAuthority()
	cert := ca.Issue(time.Now().Add(3*time.Minute), "a") // after an hour
	config := &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: ca.Pool()}
	tr, err := swim.Start(t.Context(), swim.Config{Name: "a", Bind: "127.0.0.1:0", TLS: config})
	fixture.Must(t, err)
	for name, option := range map[string]fixture.Option{
		"Config.TLS":       func(c *gossip.Config) { c.TLS = config },
		"Config.Transport": fixture.Transport(struct{ *swim.Transport }{tr}),
	} {
		registry := prometheus.NewPedanticRegistry()
		var log fixture.Log
		fixture.Listen(t, "a", option, fixture.Metrics(registry), log.Use)
		got := fixture.Sum(t, registry, "scuttlebutt_certificate_expiry_timestamp_seconds", `overdue="true"`)
		if want := float64(cert.Leaf.NotAfter.Unix()); got != want {
			t.Errorf("%s: the overdue certificate expires at %v, want %v", name, got, want)
		}
		testutil.Eventually(t, name+" causes a warning", log.Has("a certificate expires soon"))
	}
}
