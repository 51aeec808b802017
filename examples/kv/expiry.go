package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const day = 24 * time.Hour

// httpsExpiry reports the expiry of a certificate that the daemon uses only for HTTPS, and that the node therefore
// does not know. It follows the node's rules, and adds to the node's metric.
type httpsExpiry struct {
	config *tls.Config
	log    *slog.Logger
	desc   *prometheus.Desc
	chain  atomic.Pointer[[]*x509.Certificate] // sorted by expiry

	warned   *x509.Certificate // the certificate in the latest warning
	warnedAt time.Time
}

// newHTTPSExpiry returns an httpsExpiry that has checked a configuration from gossip.TLSFiles once.
func newHTTPSExpiry(config *tls.Config, node string, log *slog.Logger) (*httpsExpiry, error) {
	desc := prometheus.NewDesc("scuttlebutt_certificate_expiry_timestamp_seconds",
		"Unix time of the earliest expiry among the certificates and CAs in use, by whether their renewal is overdue.",
		[]string{"overdue"}, prometheus.Labels{"node": node, "use": "https"})
	e := &httpsExpiry{config: config, log: log.With("node", node), desc: desc}
	if err := e.check(); err != nil {
		return nil, err
	}
	return e, nil
}

// check reads the current certificate chain, and warns once a day while it is overdue. Calls must not be concurrent.
func (e *httpsExpiry) check() error {
	c, err := e.config.GetConfigForClient(new(tls.ClientHelloInfo))
	if err != nil {
		return err
	}
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificates[0].Certificate...))
	if err != nil {
		return fmt.Errorf("-tls-cert: %w", err)
	}
	slices.SortFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	e.chain.Store(&chain)

	at := slices.IndexFunc(chain, isOverdue)
	if at < 0 {
		return nil
	}
	overdue := chain[at]
	if overdue.Equal(e.warned) && time.Since(e.warnedAt) < day {
		return nil
	}
	e.warned = overdue
	e.warnedAt = time.Now()
	subject := overdue.Subject.String()
	if subject == "" && len(overdue.DNSNames) > 0 {
		subject = overdue.DNSNames[0]
	}
	e.log.Warn("a certificate expires soon or has expired: renew it", "subject", subject, "expires", overdue.NotAfter)
	return nil
}

// isOverdue reports whether a certificate should have been renewed by now; see gossip/docs/security.md.
func isOverdue(c *x509.Certificate) bool {
	lifetime := c.NotAfter.Sub(c.NotBefore)
	notice := min(lifetime/4, 30*day)
	if lifetime <= 33*day {
		notice = lifetime / 10
	}
	return time.Until(c.NotAfter) < notice
}

// Describe implements prometheus.Collector. It describes nothing, because the node registers the metric.
func (e *httpsExpiry) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (e *httpsExpiry) Collect(ch chan<- prometheus.Metric) {
	reported := map[bool]bool{}
	for _, c := range *e.chain.Load() {
		overdue := isOverdue(c)
		if !reported[overdue] {
			reported[overdue] = true
			ch <- prometheus.MustNewConstMetric(e.desc, prometheus.GaugeValue, float64(c.NotAfter.Unix()), strconv.FormatBool(overdue))
		}
	}
}
