package stream

import "net"

// Handshake opens a link to a peer on raw, and leaves its frames to the caller.
func (l *Links) Handshake(raw net.Conn, peer string) error {
	_, err := l.newHandshake(raw, true).dial(peer)
	return err
}

// ProbesWithTCP reports whether the connection to a peer rests, and relies on TCP's keepalives.
func (l *Links) ProbesWithTCP(peer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.links[peer]
	return k != nil && k.conn != nil && k.conn.tcpProbes
}

// SetRekeyAfter makes encrypted connections be replaced after the given number of bytes.
func (l *Links) SetRekeyAfter(bytes uint64) { l.rekeyAfter = bytes }

// Open returns the number of connections, and how many of them are in an incoming handshake.
func (l *Links) Open() (all, pending int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns), l.pending
}

// IsIdle reports whether no link is writing or dialing.
func (l *Links) IsIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.links {
		if k.writing || k.dialing {
			return false
		}
	}
	return true
}

// DialedBy returns the name of the node that dialed the connection to a peer, or "" if there is
// none.
func (l *Links) DialedBy(peer string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.links[peer]
	switch {
	case k == nil || k.conn == nil:
		return ""
	case k.conn.dialed:
		return l.cfg.Name
	}
	return peer
}

// ClaimName makes a node claim another name in handshakes.
func (c *Config) ClaimName(name string) { c.claimedName = name }

// Peers returns the number of peers for which there is any state.
func (l *Links) Peers() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.links)
}
