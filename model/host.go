package model

import (
	"context"
	"errors"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// errNoSelf is returned by Bind if the handle requires a SelfHost.
var errNoSelf = errors.New("model: the host does not implement SelfHost, which this model requires")

// SelfHost is a [Host] that reports the local replica. [Counter], [Log], [Presence], [List], and
// [Text] require it, because their writes depend on the replica's earlier writes.
type SelfHost interface {
	// Self returns the replica that will issue the next update. The result can change between
	// calls. Call it only under RLock, in a function passed to Write, or in Apply.
	Self() clock.Replica
}

// SyncedHost is a [Host] that may have to catch up with other nodes before its state is complete. A
// watch uses it to delay its StateEnd marker.
type SyncedHost interface {
	// AwaitSynced waits until the host has caught up. It returns false if ctx ends first, or if
	// the host stops serving the model first.
	AwaitSynced(ctx context.Context) bool
}

// awaitSynced calls h.AwaitSynced if h is a SyncedHost, and otherwise returns true.
func awaitSynced(ctx context.Context, h Host) bool {
	s, ok := h.(SyncedHost)
	return !ok || s.AwaitSynced(ctx)
}

// errNoVersion is returned by calls that require a VersionHost.
var errNoVersion = errors.New("model: the host does not implement VersionHost, which this model requires")

// VersionHost is a [Host] that reports the version of the next local update. [Counter.AddTTL],
// [List], and [Text] require it.
type VersionHost interface {
	// Next returns the version that the next update will have. Call it only in a function passed to
	// Write.
	Next() clock.Version
}

// StableHost is a [Host] that knows which updates have reached every member. [Set] and [Register]
// use it to write smaller updates.
type StableHost interface {
	// Stable returns a time up to which every member is known to have applied every update while
	// clean. It returns 0 if no such time is known. Call it only in a function passed to Write.
	Stable() clock.Timestamp
}

// DraftHost is a [Host] with a faster path for writes that do not depend on the current state.
type DraftHost interface {
	// WriteDraft is equivalent to calling [Host].Write with a function that puts d.
	WriteDraft(ctx context.Context, wait bool, d Draft) error
}

// SeedHost is a [Host] that provides an unpredictable seed. [Map] seeds its hash table with it, so
// that an attacker cannot choose keys that collide.
type SeedHost interface {
	// Seed returns the seed. Call it in Bind.
	Seed() uint64
}

// ReportHost is a [Host] that logs and counts values that a handle cannot decode.
type ReportHost interface {
	// Undecodable reports that decoding the value of u failed with err. A handle calls it on every
	// such read, possibly concurrently and with any lock held. It must return quickly and must not
	// call other methods of the host.
	Undecodable(u *Update, err error)
}

// reportUndecodable tells h, if it is a ReportHost, that decoding u failed with err.
func reportUndecodable(h Host, u *Update, err error) {
	if r, ok := h.(ReportHost); ok {
		r.Undecodable(u, err)
	}
}

// MemberHost is a [Host] that knows the cluster's membership. Without one, [Presence] treats every
// node as present.
type MemberHost interface {
	// Standing returns the membership status of node. The local node is always [Present].
	//
	// The heard argument is the timestamp of the latest update that the model has from node. If
	// membership does not know the node and heard is recent, the node may be new, so it is [Absent]
	// rather than [Removed].
	//
	// Call Standing only under RLock, in a function passed to Write, or in a Watcher's Start, Note,
	// or NoteMember method.
	Standing(node string, heard clock.Timestamp) Standing
	// First reports whether the local node's name sorts first among the nodes that are present.
	// Models use it to pick one node for cleanup work. Call it only in a function passed to Write.
	First() bool
}

// StandingHost is a [MemberHost] that notifies its model of membership changes. [Presence] uses it
// to find departed nodes without scanning all nodes. Its Standing method may also be called in
// Apply.
type StandingHost interface {
	MemberHost
	// OnStanding registers a function that the host calls whenever a node becomes or ceases to be
	// [Present]. Call OnStanding in Bind. The function runs under the same lock as Apply and may
	// call Standing.
	OnStanding(changed func(node string))
}

// Standing is a node's membership status, as seen by the local node.
type Standing uint8

// Values of [Standing].
const (
	// Present means that the node is believed to be alive.
	Present Standing = iota
	// Absent means that the node failed recently or is not known yet, and may still appear.
	Absent
	// Removed means that the node left the cluster, or has been failed or silent for longer than
	// the removal timeout (gossip.Config.RemoveAfter).
	Removed
)

// MemberWatcher is a [Watcher] that also receives membership changes from a [MemberHost].
type MemberWatcher interface {
	Watcher
	// NoteMember records that the [Standing] of node has changed. It is called under the same
	// conditions as Note.
	NoteMember(node string)
}

// Tender is a [Handle] that performs background maintenance on its space. The host calls Tend
// shortly after the membership or the space changes, and may cover several changes with one call.
// Calls never overlap, and no lock is held.
type Tender interface {
	Handle
	// Tend performs any maintenance that is due. Usually there is none. If Tend returns an error,
	// the host calls it again later.
	Tend(ctx context.Context) error
}
