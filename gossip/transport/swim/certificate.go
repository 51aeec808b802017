package swim

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

// uses are what a node's certificate must be good for: the node dials others, and is dialled.
var uses = []struct {
	use  x509.ExtKeyUsage
	whom string
}{{x509.ExtKeyUsageServerAuth, "servers"}, {x509.ExtKeyUsageClientAuth, "clients"}}

// checkTLS reports why a node of a name can never use what the program has given. What time may
// mend, or another certificate from the same place, is for ownCertificate.
func checkTLS(given *tls.Config, node string) error {
	if err := secure.Check(given, node); err != nil {
		return err
	}
	c, err := secure.Config(context.Background(), given, secure.Acceptor, nil)
	if err != nil || !areVerified(c) {
		return err
	}
	leaf, err := x509.ParseCertificate(c.Certificates[0].Certificate[0])
	if err != nil {
		return err
	}
	return checkUses(leaf)
}

// areVerified reports whether certificates are verified, and not left to functions of the program.
func areVerified(c *tls.Config) bool { return c.ClientAuth == tls.RequireAndVerifyClientCert }

func checkUses(leaf *x509.Certificate) error {
	if len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) == 0 || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return nil
	}
	for _, u := range uses {
		if !slices.Contains(leaf.ExtKeyUsage, u.use) {
			return fmt.Errorf("the certificate is not valid for %s: its extended key usage must include both serverAuth and clientAuth", u.whom)
		}
	}
	return nil
}

// ownCertificate logs why others refuse this node's certificate, which they do not tell it.
type ownCertificate struct {
	node string
	log  *logqueue.Queue

	mu sync.Mutex
	// Each certificate has a reminder of its own. Handshakes run at the same time: one with the certificate
	// that was just replaced may come between two with the new one.
	refused map[string]*reminder
}

// refusedMost is how many refused certificates are remembered. Beyond it, all are forgotten.
const refusedMost = 16

// newOwnCertificate returns one that has looked at the certificate that a node starts with.
func newOwnCertificate(ctx context.Context, cfg Config, log *logqueue.Queue) *ownCertificate {
	o := &ownCertificate{node: cfg.Name, log: log, refused: map[string]*reminder{}}
	if c, err := secure.Config(ctx, cfg.TLS, secure.Acceptor, nil); err == nil { // else each connection says so
		o.look(c)
	}
	return o
}

// look looks at the certificate in the settings of a connection.
func (o *ownCertificate) look(c *tls.Config) {
	if !areVerified(c) {
		return
	}
	now := time.Now()
	if c.Time != nil {
		now = c.Time()
	}
	if err := flaw(c, o.node, now); err != nil && o.isDue(string(c.Certificates[0].Certificate[0])) {
		o.log.Log(slog.LevelWarn, "swim: other nodes refuse this node's certificate", "err", err)
	}
}

// isDue reports whether it is time to log that a certificate is refused.
func (o *ownCertificate) isDue(der string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.refused[der] == nil {
		if len(o.refused) == refusedMost {
			clear(o.refused)
		}
		o.refused[der] = new(reminder)
	}
	return o.refused[der].isDue(time.Now())
}

// flaw returns why others refuse a node's certificate, if they trust the same authorities.
func flaw(c *tls.Config, node string, now time.Time) error {
	var chain []*x509.Certificate
	for _, der := range c.Certificates[0].Certificate {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		chain = append(chain, cert)
	}
	leaf, between := chain[0], x509.NewCertPool()
	for _, cert := range chain[1:] {
		between.AddCert(cert)
	}
	switch {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("the certificate expired at %s", leaf.NotAfter.Format(time.RFC3339))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s, and this node's clock says %s", leaf.NotBefore.Format(time.RFC3339), now.Format(time.RFC3339))
	}
	if err := cmp.Or(secure.CheckName(leaf, node), checkUses(leaf)); err != nil {
		return err
	}
	for _, u := range uses {
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: c.RootCAs, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{u.use}}); err != nil {
			return fmt.Errorf("verification against the CAs that this node trusts failed: %w", err)
		}
	}
	return nil
}
