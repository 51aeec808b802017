package record

import (
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Changes are what changed of a node's state at one moment. What is empty did not change.
type Changes struct {
	Owner   *Owner               // whose state it is
	Life    *Life                // of the node
	Spaces  []Space              // that are new, or have another model
	Went    []clock.Dot          // updates that are not retained any more, whatever the reason
	Came    []*model.Update      // updates that are retained from now on
	Marks   []Mark               // what is known of replicas
	Retired []message.Retirement // what is over of nodes
	Seats   []message.Seat       // seats that are new or have changed
	// Reopened are hashes of keys and dots to which the accounted versions do not apply. They add to
	// the earlier ones of the same Life.Accounts.
	Reopened []uint64
	Check    *Check // what all this must come to
}

// IsEmpty reports whether nothing changed.
func (c *Changes) IsEmpty() bool {
	return c.Owner == nil && c.Life == nil && len(c.Spaces) == 0 && len(c.Went) == 0 &&
		len(c.Came) == 0 && len(c.Marks) == 0 && len(c.Retired) == 0 && len(c.Seats) == 0 && len(c.Reopened) == 0 && c.Check == nil
}

// Owner says which node has the store, so that no other takes it for its own.
type Owner struct{ Cluster, Node string }

// Life is what a node must know of its earlier lives.
type Life struct {
	Epoch     uint64          // the highest that it has had
	Clock     clock.Timestamp // the latest that it has seen or given
	Collected clock.Timestamp // up to here it has collected something
	Safe      clock.Timestamp // up to here anybody may have collected something
	Unsure    bool            // something may be retained whose tombstone is gone: it needs a resync
	// Accounts is the generation of Changes.Reopened, from 1 on. It is 0 if the writer was a release
	// that recorded neither those nor Mark.Unaccounted.
	Accounts uint64
}

// Mark is what is known of a replica.
type Mark struct {
	Replica clock.Replica
	Version clock.Version // everything up to here is known
	Horizon clock.Version // something up to here may be needed to explain what is missing
	Floor   clock.Version // the highest version that was collected
	Head    clock.Version // the highest version that is known to exist
	Over    bool          // it has vanished elsewhere
	// Unaccounted is how far the accounted version is below Version. It is 0 while the node is clean.
	Unaccounted clock.Version
}

// Space is what is known of a space.
type Space struct {
	Name     string
	Type     string // of its latest model that has one
	Modelled bool   // it had a model, not only updates that were relayed
}

// ErrSum says that what a store has does not come to its Check, though each file is sound.
var ErrSum = fmt.Errorf("%w: what was read is not what was stored", store.ErrDamaged)

// Check is the hash of all that is retained once everything up to here has been applied. It
// only holds after a snapshot whose last part had the same Scan: parts of a later one are of
// several moments.
type Check struct {
	Scan uint64 // random, for each snapshot; with a zero Sum it names that snapshot
	Sum  message.Hash
}

// Types of records.
const (
	typeNames       store.Type = 2
	typeCame        store.Type = 4
	typeWent        store.Type = 6
	typeMarks       store.Type = 8
	typeRetired     store.Type = 10
	typeSpaces      store.Type = 12
	typeLife        store.Type = 14
	typeOwner       store.Type = 16
	typeCheck       store.Type = 17
	typeProofs      store.Type = 19
	typeUnaccounted store.Type = 21
	typeAccounts    store.Type = 23
	typeReopened    store.Type = 25
	typeSeats       store.Type = 27
	typeRetracted   store.Type = 29
)

// Flags of an update.
const (
	flagReplica = 1 << iota // it is another's than the previous one
	flagSpace               // it is of another space than the previous one
	flagExpires
	flagRefs // it has a context or dependencies
	flagsEnd
)
