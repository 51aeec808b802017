package main

import (
	"crypto/tls"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// nodePair makes HTTPS keep its certificate whenever the node refuses a renewal. A certificate from
// the wrong template is unlikely to suit the daemon's clients either.
type nodePair struct {
	name       string
	sharedName string

	mu       sync.Mutex
	accepted []tls.Certificate
}

// choose returns the certificate of c if the node can use it, and otherwise the last one it could.
func (p *nodePair) choose(c *tls.Config) []tls.Certificate {
	err := gossip.Config{Name: p.name, TLS: c, TLSSharedName: p.sharedName}.Validate()

	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.accepted = c.Certificates
	}
	return p.accepted
}
