package engine

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Order says which updates come first in a message that cannot carry all that the peer lacks.
// Each replica's are sent in version order whatever the order (Paper §3); ties are broken at
// random, anew for every message.
type Order = pack.Order

// The orders.
const (
	// Hybrid gives half of the bytes to the oldest pending updates, and half to the newest. Nobody
	// waits for ever, and news is not stuck behind a backlog.
	Hybrid = pack.Hybrid
	// Span sends the replica first of which the most versions are missing, retained or not.
	Span = pack.Span
	// Depth sends the replica first of which the most retained updates are missing (Paper §3,
	// scuttle-depth). A replica that writes little waits while others write a lot.
	Depth = pack.Depth
	// Breadth sends one update of every replica, then the second of every replica, and so on
	// (Paper §3, scuttle-breadth).
	Breadth = pack.Breadth
)

// What nodes send each other is in package message. These are other names for it.
type (
	Message     = message.Message     // Message is what nodes send each other.
	Kind        = message.Kind        // Kind says what a message is for.
	Format      = message.Format      // Format says what a message may contain that earlier releases cannot read.
	Rates       = message.Rates       // Rates are a sender's flow-control rates.
	Digest      = message.Digest      // Digest is what a node knows.
	DigestEntry = message.DigestEntry // DigestEntry is one component of a digest.
	Batch       = message.Batch       // Batch is a run of one replica's updates.
	Report      = message.Report      // Report is what a member says of what it knows.
	Retirement  = message.Retirement  // Retirement is what never writes again of a node.
	SpaceHash   = message.SpaceHash   // SpaceHash is the state hash of one space.
	Hash        = message.Hash        // Hash is the hash of a set.
	RepairPhase = message.RepairPhase // RepairPhase is a step of a repair.
	RepairStep  = message.RepairStep  // RepairStep is what a message of a repair says.
	ReplicaHash = message.ReplicaHash // ReplicaHash is the hash of a run of versions.
	RepairDot   = message.RepairDot   // RepairDot is a version and the hash of its content.
	Range       = message.Range       // Range is a run of versions of one replica.
	Codec       = message.Codec       // Codec measures messages.
	Sizer       = message.Sizer       // Sizer measures a message while batches are added to it.
)

// The kinds of messages.
const (
	Syn     = message.Syn
	Ack     = message.Ack
	Fin     = message.Fin
	Pull    = message.Pull
	Push    = message.Push
	Repair  = message.Repair
	Live    = message.Live
	Receipt = message.Receipt
	Prune   = message.Prune
	Graft   = message.Graft
)

// The phases of a repair.
const (
	RepairHashes  = message.RepairHashes
	RepairDiffer  = message.RepairDiffer
	RepairAsk     = message.RepairAsk
	RepairDots    = message.RepairDots
	RepairUpdates = message.RepairUpdates
	RepairJudge   = message.RepairJudge
	RepairVerdict = message.RepairVerdict
)

// The formats of messages, and their limits.
const (
	FormatBase   = message.FormatBase
	FormatRanges = message.FormatRanges
	FormatClocks = message.FormatClocks
	FormatNotes  = message.FormatNotes
	FormatSketch = message.FormatSketch
	FormatProofs = message.FormatProofs
	FormatJoin   = message.FormatJoin

	MaxSpan    = message.MaxSpan
	MaxBatch   = message.MaxBatch
	MaxName    = message.MaxName
	MinMessage = message.MinMessage
)
