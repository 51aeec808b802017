package stream

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

// drainTimeout is how long a connection may drain once the peer's credentials have been refused.
const drainTimeout = 10 * time.Second

// guard verifies the peer's credentials periodically until ctx is done, and ends the connection if
// they fail. The connection is drained first, so a peer that has new credentials loses no messages.
func (l *Links) guard(ctx context.Context, c *conn) {
	lease := time.AfterFunc(secure.Lease, func() { _ = c.Close() }) // the reader cleans up
	defer lease.Stop()
	ticker := time.NewTicker(min(secure.RecheckInterval, l.cfg.Timeout/4))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if err := l.verify(ctx, c); err != nil {
			lease.Reset(drainTimeout)
			l.revoke(c, err)
			<-ctx.Done()
			return
		}
		lease.Reset(secure.Lease)
	}
}

// verify returns an error if a new handshake would reject the credentials that the peer presented.
func (l *Links) verify(ctx context.Context, c *conn) error {
	if c.certified {
		if err := c.identity.Verify(ctx); err != nil {
			return fmt.Errorf("%w: %w", ErrCertificate, err)
		}
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.keys.has(c.key) {
		return ErrKey
	}
	return nil
}

// revoke stops writing to a connection. It does not count a rejection: the peer may have renewed its
// certificate, which the next handshake shows.
func (l *Links) revoke(c *conn, reason error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := l.links[c.peer]; k != nil && k.conn == c && !l.closed {
		l.logs.Limited("revoked", slog.LevelInfo, "stream: closing a link whose credentials are no longer valid", "peer", c.peer, "err", reason)
		l.retireConn(k)
		l.forget(k)
	}
}
