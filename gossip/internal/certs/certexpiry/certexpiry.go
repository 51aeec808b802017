// Package certexpiry finds out when a node's certificates and CAs expire, and warns of those whose
// renewal is overdue.
package certexpiry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/tlsfiles"
)

const (
	checkInterval = 10 * time.Second
	warnInterval  = day

	day = 24 * time.Hour
	// maxNotice is the longest time before its expiry at which a certificate is overdue.
	maxNotice = 30 * day
	// maxShortLife is the longest lifetime of a certificate that counts as short-lived. It covers a month, with a start
	// that is backdated.
	maxShortLife = 33 * day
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

// A Report holds the overdue certificate and the on-time certificate that expire first. They are separate because a
// short-lived certificate would otherwise hide a CA that is overdue. A field is nil if there is no such certificate.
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
	config  *tls.Config
	fileCAs func(*x509.CertPool) []*x509.Certificate // nil unless config comes from files
	log     *slog.Logger
	report  atomic.Pointer[Report]

	certs    []*x509.Certificate  // as of the last check that succeeded
	warnedAt map[string]time.Time // for each overdue certificate, by its encoding
}

// NewWatcher returns a Watcher that has checked the configuration once.
func NewWatcher(ctx context.Context, config *tls.Config, log *slog.Logger) *Watcher {
	w := &Watcher{config: config, fileCAs: tlsfiles.CAs(config), log: log}
	w.update(w.inUse(ctx))
	return w
}

// Report returns the result of the latest check, which is empty if w is nil. It is safe for concurrent use.
func (w *Watcher) Report() Report {
	if w == nil {
		return Report{}
	}
	return *w.report.Load()
}

// Run repeats the check until done is closed. It then waits for a check in progress, unless that reads files: a read
// from a dead mount cannot be interrupted, and must not keep the node from closing.
func (w *Watcher) Run(done <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	result := make(chan []*x509.Certificate, 1)
	isChecking := false
	for {
		select {
		case <-ticker.C:
			if isChecking {
				w.update(nil) // the check hangs, but time passes
				continue
			}
			isChecking = true
			go func() { result <- w.inUse(ctx) }()
		case certs := <-result:
			isChecking = false
			w.update(certs)
		case <-done:
			cancel()
			if isChecking && w.fileCAs == nil {
				<-result
			}
			return
		}
	}
}

// update reports on the given certificates or, if there are none, on the previous ones.
func (w *Watcher) update(certs []*x509.Certificate) {
	if len(certs) > 0 {
		w.certs = certs
	}
	now := time.Now()
	r := newReport(w.certs, now)
	w.report.Store(&r)

	warnedAt := map[string]time.Time{}
	for _, c := range w.certs {
		id := string(c.Raw)
		_, isRepeated := warnedAt[id]
		if isRepeated || !isOverdue(c, now) {
			continue
		}
		warnedAt[id] = w.warnedAt[id]
		if now.Sub(warnedAt[id]) >= warnInterval {
			warnedAt[id] = now
			w.log.Warn("a certificate expires soon or has expired: renew it", "subject", describe(c), "expires", c.NotAfter)
		}
	}
	w.warnedAt = warnedAt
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
