package gossip

import (
	"errors"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// SetKeys replaces [Config.Key] and [Config.Keys] on a running node. The first key encrypts
// outgoing traffic, and every key is accepted for incoming traffic. An empty key stands for
// unencrypted traffic.
//
// To change a cluster's key without downtime, take three steps, and complete each one on all nodes
// before starting the next:
//
//	                     step 1              step 2              step 3
//	rotate the key       SetKeys(old, new)   SetKeys(new, old)   SetKeys(new)
//	enable encryption    SetKeys(nil, new)   SetKeys(new, nil)   SetKeys(new)
//	disable encryption   SetKeys(old, nil)   SetKeys(nil, old)   SetKeys(nil)
//
// Connections that use a key other than the first are replaced within seconds, without losing
// updates. A node that starts during the change needs the same keys in its Config.
//
// If any key is invalid, SetKeys returns an error and changes nothing. It returns [ErrClosed] if
// the node is closed, and an error that wraps [errors.ErrUnsupported] if [Config.Transport] does
// not support keys.
func (n *Node) SetKeys(keys ...[]byte) error {
	t, ok := n.transport.(transport.Keyed)
	if !ok {
		return fmt.Errorf("gossip: set keys: this node's transport does not use encryption keys: %w", errors.ErrUnsupported)
	}
	switch err := t.SetKeys(keys); {
	case errors.Is(err, transport.ErrClosed):
		return ErrClosed
	case err != nil:
		return fmt.Errorf("gossip: %w", err)
	}
	return nil
}
