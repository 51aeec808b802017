// Package testhook lets tests outside package gossip check the invariants of a running node.
// Package gossip sets the variables when it is initialized. Each node argument is a *gossip.Node.
package testhook

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"

var (
	// Pause calls f while the node's state cannot change. f may read the node and its models.
	Pause func(node any, f func())

	// ReadEngine calls f with the node's engine locked for reading. f must not call the node.
	ReadEngine func(node any, f func(*engine.Engine))
)
