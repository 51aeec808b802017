package query

import (
	"cmp"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// This file has the parts of an answer about a key that all types of model share. Their field names are part of the wire format.

// A KeyUpdate is an update without its value.
type KeyUpdate struct {
	clock.Dot
	Time      clock.Timestamp
	Tombstone bool
	Expired   bool
	IsEarly   bool `json:",omitempty"` // the node has expired it before the end of its TTL
}

// Compare orders updates from earliest to latest.
func (u KeyUpdate) Compare(other KeyUpdate) int {
	return cmp.Or(cmp.Compare(u.Time, other.Time), u.Dot.Compare(other.Dot))
}

// A WriteProgress says how far a node is from having one write.
type WriteProgress struct {
	Reach  engine.Reach // how far the node has the writer's updates
	Barred bool         // the node's rules deny the write
}
