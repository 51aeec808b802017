package model

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// ErrDetached is returned by a write to a handle that has not been attached to a node, or whose
// space has been detached.
var ErrDetached = errors.New("model: not attached to a node")

// Kind is a model-defined tag on an update. The engine interprets only the [Tombstone] bit.
type Kind uint8

// Tombstone is the [Kind] bit that marks an update whose only effect is to delete something. The
// engine excludes tombstones from the state hash and eventually garbage-collects them.
const Tombstone Kind = 1 << 7

// Update is a single replicated write. It corresponds to the delta (r, k, v, n) in section 3 of the
// Scuttlebutt paper, extended with a timestamp and flags.
//
// An Update is immutable once issued. It may be retained indefinitely and read from any goroutine.
// Neither the Update nor the bytes it refers to may be modified.
type Update struct {
	// Dot identifies the update by its writer's replica and version.
	clock.Dot
	// Time is when the update was written. It is later than every timestamp that the writer had
	// seen, except that joined updates share a timestamp (see [Tx]).
	Time clock.Timestamp
	// Space is the name of the space that the update belongs to.
	Space string
	// Key identifies the item that the update changes. The model defines its format.
	Key []byte
	// Value is the payload. The model defines its format.
	Value []byte
	// Kind is the model's tag for the update.
	Kind  Kind
	proof uint16 // size of the proof stored after Value, or its index in proofs
	// Context is an optional version vector of the updates to the same key that the writer had
	// seen. [Set] and [Register] use it to detect concurrent writes.
	Context clock.Vector
	// Deps optionally lists updates that must be applied before this one. The engine stops waiting
	// for a dependency that has been lost.
	Deps clock.Dots
	// Expires is the time from which the update is hidden, or 0 if it never expires. See [Expirer].
	Expires clock.Timestamp
	proofs  *Proofs // shared proofs; if nil, any proof is stored after Value
}

// IsTombstone reports whether u.Kind has the [Tombstone] bit set.
func (u *Update) IsTombstone() bool { return u.Kind&Tombstone != 0 }

// Collectable reports whether u is a tombstone or has an expiry time. Such an update can be
// garbage-collected without being superseded, so it is excluded from the state hash.
func (u *Update) Collectable() bool { return u.IsTombstone() || u.Expires != 0 }

// Preparer is a [Model] that can prefetch the memory it will need for an update.
type Preparer interface {
	Model
	// Prepare hints that Apply or Verify will soon be called with u, possibly after calls for other
	// updates. It must not change the model's visible state.
	Prepare(u *Update)
}

// Finder is a [Model] that retains at most one update per key and can look that update up.
type Finder interface {
	Model
	// Find returns the retained update for key, or nil if there is none. A new write to key
	// replaces that update. Find must not retain key.
	Find(key []byte) *Update
}

// Effect is the result of applying an update. The zero value means that the update is retained and
// superseded nothing.
type Effect struct {
	// Redundant reports that a retained update supersedes the new one. The new update is not
	// retained, and Superseded must be empty.
	Redundant bool
	// Superseded lists the retained updates that the new one superseded. The slice is valid only
	// until the next call to the model.
	Superseded []*Update
}

// Model is a replicated data type. It holds the state of one space.
//
// A model's value must depend only on the set of updates that it retains. Apply must therefore be
// deterministic, idempotent, and commutative for updates from different replicas. The engine
// handles everything else, including update identity, storage, version vectors, hashes, and garbage
// collection. See gossip/docs/custom-models.md for the complete laws.
//
// The engine calls a model from one goroutine at a time while the node is locked, so methods must
// not block. A model may keep the updates that it is given, but must not modify them.
type Model interface {
	// Apply merges u into the state. It reports which retained updates u supersedes, or that u is
	// itself redundant.
	Apply(u *Update) Effect
	// Discard removes the retained update u from the state. The engine calls it when u is
	// garbage-collected, is found to be deleted on other nodes, or is corrupt, and when the space
	// is detached.
	Discard(u *Update)
	// Supersedes reports whether a makes b redundant. It must be a strict partial order on the
	// updates of a space, and must depend only on a and b.
	Supersedes(a, b *Update) bool
}

// Expirer is a [Model] whose updates can expire (see [Draft].TTL).
//
// An expired update is hidden from readers, but it stays in the model and still supersedes the same
// updates. It acts as a tombstone and is garbage-collected like one.
type Expirer interface {
	Model
	// Expire tells the model that the retained update u has expired. From then on the model must
	// hide u, and any update applied later whose nonzero Expires is at or before u.Expires. Expire
	// is called once for each expiring update that was visible, in order of Expires.
	Expire(u *Update)
}

// Verifier is a [Model] that can detect corruption of its state in memory. The engine periodically
// verifies a portion of the retained updates. It discards and reapplies any update that fails.
type Verifier interface {
	Model
	// Verify reports whether the model still holds u, and all state derived from u, as Apply left
	// them. It must not modify the model.
	Verify(u *Update) bool
}

// sameUpdate reports whether held, which may be nil, is u or a copy of u.
func sameUpdate(held, u *Update) bool {
	return held == u || held != nil && held.Dot == u.Dot && bytes.Equal(held.Key, u.Key) && bytes.Equal(held.Value, u.Value)
}

// Typed is a [Model] that names its type. Nodes compare the names to detect a space that is
// attached as different types, which would make its contents meaningless.
type Typed interface {
	Model
	// Type returns a one-word name of at most 128 bytes, such as "map". All models with the same
	// name must be able to share a space. The name does not describe how values are encoded.
	Type() string
}

// Draft is a write that has not been issued yet. The engine turns it into an [Update] by assigning
// a replica, a version, and a timestamp. Key and Value are copied, so the caller may reuse them
// after the write returns.
type Draft struct {
	Key     []byte       // becomes Update.Key
	Value   []byte       // becomes Update.Value
	Kind    Kind         // becomes Update.Kind
	Joined  bool         // groups the draft with the previous one; see Tx
	Context clock.Vector // becomes Update.Context
	Deps    []clock.Dot  // becomes Update.Deps
	// TTL is how long after its timestamp the update expires. If it is 0, Expires applies. Set it
	// only if the model is an [Expirer].
	TTL time.Duration
	// Expires is an absolute expiry time, used if TTL is 0. If both are 0, the update never
	// expires. Set it only if the model is an [Expirer].
	Expires clock.Timestamp
}

// Update returns the update that d becomes when it is issued with the given dot, timestamp, and
// space. The update has its own copies of the key and value. If it expires, it does so at least one
// millisecond after its timestamp.
func (d *Draft) Update(dot clock.Dot, at clock.Timestamp, space string) *Update {
	u := Update{
		Dot: dot, Time: at, Space: space, Key: d.Key, Value: d.Value,
		Kind: d.Kind, Context: d.Context, Deps: clock.NewDots(d.Deps),
	}
	switch {
	case d.TTL > 0:
		u.Expires = at.Add(d.TTL)
	case d.Expires > 0:
		u.Expires = max(d.Expires, at.Add(time.Millisecond)) // an update never expires before its timestamp
	}
	return u.Clone()
}

// Change describes one local or remote change to a model's state: an update was added, replaced, or
// removed. Expired updates are not part of the state.
type Change struct {
	// New is the update that is now retained. It is nil if Old expired or was removed without a
	// replacement.
	New *Update
	// Old is the update that was replaced or removed, or nil if there was none. If New replaced
	// several updates, Old is the first.
	Old *Update
}

// latest returns c.New, or c.Old if there is no new update.
func (c Change) latest() *Update {
	if c.New != nil {
		return c.New
	}
	return c.Old
}

// Tx collects the drafts of one write. Either all of them are issued, with consecutive versions, or
// none is.
//
// A draft with Joined set forms a group with the draft before it. The updates in a group share one
// timestamp and become visible together on other nodes. If two groups write the same keys, the same
// group is the later one for every key. A group may hold at most 2,048 drafts, and its total size
// must be within the limit for one update. [Map.Edit] writes one group.
type Tx struct {
	drafts []Draft
}

// Put adds d to the transaction.
func (tx *Tx) Put(d Draft) { tx.drafts = append(tx.drafts, d) }

// Reset removes all drafts so that tx can be reused. It keeps its buffer if the buffer is small.
func (tx *Tx) Reset() {
	clear(tx.drafts)
	if tx.drafts = tx.drafts[:0]; cap(tx.drafts) > maxReusedDrafts {
		tx.drafts = nil
	}
}

// maxReusedDrafts is the largest buffer that Tx.Reset keeps.
const maxReusedDrafts = 16

// Drafts returns the drafts in the order in which they were added.
func (tx *Tx) Drafts() []Draft { return tx.drafts }

// Host gives a [Handle] access to one space of the node that it is attached to. Package gossip
// implements Host and passes it to the handle's Bind method.
//
// A host may implement optional interfaces, such as [SelfHost] and [MemberHost]. A handle detects
// them with type assertions.
type Host interface {
	// RLock locks the model for reading, which blocks local writes and remote updates. It returns a
	// token that must be passed to RUnlock:
	//
	//	defer h.RUnlock(h.RLock())
	//
	// RLock never waits for the network. Hold the lock briefly, and do not nest calls.
	RLock() (reader int)
	// RUnlock releases the lock. Its argument is the token that RLock returned.
	RUnlock(reader int)
	// Write calls f with exclusive access to the model, then atomically issues the drafts that f
	// added to the transaction. The function sees the state before those drafts, and must not call
	// the host. If f returns an error, Write issues nothing and returns that error unchanged.
	//
	// If local writes are throttled and wait is true, Write blocks until it can proceed or ctx is
	// done. It may then call f twice, in which case only the drafts of the second call are issued.
	// If wait is false, a throttled write fails immediately.
	Write(ctx context.Context, wait bool, f func(*Tx) error) error
	// Watch returns an iterator that passes w every change made to the space after iteration
	// starts. It yields, with no lock held, each time w.Take returns true.
	//
	// Iteration ends when ctx is done, or when the node is closed or the space is detached and w
	// has no changes left. Breaking out of the loop releases the watch. Each loop needs its own
	// Watcher.
	Watch(ctx context.Context, w Watcher) func(yield func() bool)
}

// Watcher buffers and coalesces changes for one watch until the watch's loop is ready for them. The
// [Host] does the waiting.
//
// The host calls one method at a time. Methods must return quickly, because they delay replication.
type Watcher interface {
	// Start is called once, before any other method. The model does not change during the call, and
	// its state is the one that precedes the first change passed to Note.
	Start()
	// Note records a change. Changes arrive in the order in which they happened. The model does not
	// change during the call, so Note may read it without locking. The model already reflects every
	// change in the same batch as c.
	Note(c Change)
	// Take hands the recorded changes to the loop and reports whether there were any. The loop owns
	// them until the next call to Take. The model may change during the call, so Take must not read
	// it.
	Take() bool
	// Len returns the number of buffered entries, including those from the last Take.
	Len() int
}

// Handle is a [Model] that also has methods for applications to read and write it. Attaching a
// handle to a node binds it to a [Host]. A handle can be bound only once.
type Handle interface {
	Model
	// Bind gives the handle its host. It is called before any update is applied, and returns an
	// error if the handle is already bound.
	Bind(Host) error
}
