package stream

import (
	"log/slog"
	"math/rand/v2"
	"time"
)

// dial makes one attempt to connect, after the backoff from the previous one.
func (l *Links) dial(k *link) {
	err := l.attempt(k)
	l.mu.Lock()
	defer l.mu.Unlock()
	k.dialing = false
	if err != nil {
		k.failed++
		k.backoff = min(max(2*k.backoff, l.cfg.RetryMin), l.cfg.RetryMax)
		k.retry = time.Now().Add(k.backoff/2 + rand.N(k.backoff+1))
		if l.ctx.Err() == nil {
			l.count.inc(dialsFailed)
			l.logs.Log(slog.LevelDebug, "stream: dial failed", "peer", k.peer, "err", err)
		}
	}
	k.wakeWriter()
	if k.kept {
		l.redial(k)
	}
	l.forget(k)
}

func (l *Links) attempt(k *link) error {
	l.mu.Lock()
	wait := time.Until(k.retry)
	l.mu.Unlock()
	timer := time.NewTimer(max(wait, 0))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-l.ctx.Done():
		return l.ctx.Err()
	}
	l.mu.Lock()
	connected := k.conn != nil // the peer may have dialed in the meantime
	l.mu.Unlock()
	if connected {
		return nil
	}
	raw, err := l.cfg.Dial(l.ctx, k.peer)
	if err != nil {
		return err
	}
	if !l.track(raw) {
		return l.ctx.Err()
	}
	c, err := l.dialHandshake(raw, k.peer)
	if err != nil {
		l.failHandshake(raw, err)
		return err
	}
	l.count.inc(linksDialed)
	l.attach(c)
	return nil
}
