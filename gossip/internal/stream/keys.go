package stream

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// keyList holds a node's keys. The node proposes the first, and accepts any of them. An empty key
// stands for no encryption. The list is empty only if the node has a certificate.
type keyList [][]byte

// keysOf returns the keys of a valid configuration.
func keysOf(c Config) keyList {
	if c.TLS != nil && len(c.Key)+len(c.Keys) == 0 {
		return nil
	}
	list, _ := Keys(c.Key, c.Keys)
	return list
}

// Keys validates the values of Config.Key and Config.Keys, and returns a copy of them as one list.
// If both are empty, the list holds one empty key, which stands for no encryption. It returns an
// error if both are set, if a key appears twice, or if a key is not 0, 16, 24, or 32 bytes long.
func Keys(key []byte, keys [][]byte) ([][]byte, error) {
	if len(key) > 0 && len(keys) > 0 {
		return nil, errors.New("set either Key or Keys, not both")
	}
	if len(keys) == 0 {
		keys = [][]byte{key}
	}
	list := make([][]byte, 0, len(keys))
	for i, k := range keys {
		switch len(k) {
		case 0, 16, 24, 32:
		default:
			return nil, fmt.Errorf("key %d has %d bytes, not 16, 24 or 32", i+1, len(k))
		}
		if keyList(list).has(k) {
			return nil, fmt.Errorf("key %d is there twice", i+1)
		}
		list = append(list, bytes.Clone(k))
	}
	return list, nil
}

func (l keyList) has(key []byte) bool {
	for _, k := range l {
		if bytes.Equal(k, key) {
			return true
		}
	}
	return false
}

// forMode returns the keys that can be used in a mode.
func (l keyList) forMode(mode byte) (list keyList) {
	for _, k := range l {
		if modeOf(k) == mode {
			list = append(list, k)
		}
	}
	return list
}

func modeOf(key []byte) byte {
	if len(key) > 0 {
		return keyMode
	}
	return plainMode
}

// SetKeys replaces Config.Key and Config.Keys. Connections that do not use the new first key are
// replaced without losing messages. A connection whose key was removed is closed within 15 seconds,
// even if it has not drained. Connections that use certificates are not affected. SetKeys returns an
// error if a key is invalid, and [transport.ErrClosed] after Close.
func (l *Links) SetKeys(keys [][]byte) error {
	if _, err := Keys(nil, keys); err != nil {
		return fmt.Errorf("stream: keys: %w", err)
	}
	list := keysOf(Config{Keys: keys, TLS: l.cfg.TLS})
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return transport.ErrClosed
	}
	close(l.keysReplaced)
	l.useKeys(list)
	for _, k := range l.links {
		if c := k.conn; c != nil && !c.certified && !list[:min(1, len(list))].has(c.key) {
			l.retireConn(k)
		}
	}
	return nil
}

// useKeys replaces the keys, and forgets the certificates of the previous ones. The caller holds
// l.mu, or has the only reference to l.
func (l *Links) useKeys(keys keyList) {
	l.keys = keys
	l.keyCerts = new(secure.KeyCertificates)
	l.keysReplaced = make(chan struct{})
}

// awaitRemoval waits until a key is no longer accepted, or ctx is done.
func (l *Links) awaitRemoval(ctx context.Context, key []byte) {
	for {
		l.mu.Lock()
		isAccepted := l.keys.has(key)
		replaced := l.keysReplaced
		l.mu.Unlock()
		if !isAccepted {
			return
		}

		select {
		case <-replaced:
		case <-ctx.Done():
			return
		}
	}
}
