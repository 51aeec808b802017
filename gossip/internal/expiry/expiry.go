// Package expiry finds out when a node's certificates and CAs expire, and warns of those whose renewal is overdue.
package expiry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"
)

const (
	checkInterval = 10 * time.Second
	warnInterval  = day

	day = 24 * time.Hour
	// maxNotice is the longest time before its expiry at which a certificate is overdue.
	maxNotice = 30 * day
	// maxShortLife is the longest lifetime of a certificate that counts as short-lived.
	maxShortLife = 30 * day
)

// isOverdue reports whether a certificate should have been renewed by now. Tools renew short-lived
// certificates after up to nine tenths of their lifetime, and others usually after two thirds.
//
// The kv daemon applies the same rule to a certificate that it uses only for HTTPS.
func isOverdue(c *x509.Certificate, now time.Time) bool {
	lifetime := c.NotAfter.Sub(c.NotBefore)
	notice := min(lifetime/4, maxNotice)
	if lifetime <= maxShortLife {
		notice = lifetime / 10
	}
	return c.NotAfter.Sub(now) < notice
}

// A Report holds the certificates that expire first. They are separate, because a short-lived certificate
// would otherwise hide a CA that is overdue. A field is nil if there is no such certificate.
type Report struct {
	OnTime  *x509.Certificate
	Overdue *x509.Certificate
}

func newReport(certs []*x509.Certificate, now time.Time) Report {
	var r Report
	for _, c := range slices.SortedFunc(slices.Values(certs), byExpiry) {
		switch overdue := isOverdue(c, now); {
		case overdue && r.Overdue == nil:
			r.Overdue = c
		case !overdue && r.OnTime == nil:
			r.OnTime = c
		}
	}
	return r
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// A Watcher checks one TLS configuration periodically.
type Watcher struct {
	config *tls.Config
	log    *slog.Logger
	report atomic.Pointer[Report]

	warned   *x509.Certificate // the subject of the latest warning
	warnedAt time.Time
}

// NewWatcher returns a Watcher that has checked the configuration once.
func NewWatcher(ctx context.Context, config *tls.Config, log *slog.Logger) *Watcher {
	w := &Watcher{config: config, log: log}
	w.report.Store(new(Report))
	w.update(inUse(ctx, config))
	return w
}

// Report returns the result of the latest check, which is empty if w is nil. It is safe for concurrent use.
func (w *Watcher) Report() Report {
	if w == nil {
		return Report{}
	}
	return *w.report.Load()
}

// Run repeats the check until done is closed.
func (w *Watcher) Run(done <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for {
		select {
		case <-time.After(checkInterval):
		case <-done:
			return
		}
		// A read from a dead mount cannot be interrupted, and must not keep the node from closing.
		result := make(chan []*x509.Certificate, 1)
		go func() { result <- inUse(ctx, w.config) }()
		select {
		case certs := <-result:
			w.update(certs)
		case <-done:
			return
		}
	}
}

// update reports on the certificates. Without any, the previous report stays.
func (w *Watcher) update(certs []*x509.Certificate) {
	if len(certs) == 0 {
		return
	}
	now := time.Now()
	r := newReport(certs, now)
	w.report.Store(&r)
	if r.Overdue == nil {
		return
	}
	if r.Overdue.Equal(w.warned) && now.Sub(w.warnedAt) < warnInterval {
		return
	}
	w.warned = r.Overdue
	w.warnedAt = now
	w.log.Warn("a certificate expires soon or has expired: renew it", "subject", describe(r.Overdue), "expires", r.Overdue.NotAfter)
}

// describe returns a name by which an operator can find a certificate.
func describe(c *x509.Certificate) string {
	switch subject := c.Subject.String(); {
	case subject != "":
		return subject
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	case len(c.URIs) > 0:
		return c.URIs[0].String()
	}
	return "serial number " + c.SerialNumber.Text(16)
}
