package engine

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"

// This file names the features that earlier releases lack. Each function takes the newest format of a node, or
// the format that two nodes have negotiated. See gossip/docs/upgrading.md.

// Since release 0.2.

// acceptsAnySize reports whether a node accepts large messages, and allows its peers to have a different
// MaxUpdate.
func acceptsAnySize(f Format) bool { return f >= message.FormatRanges }

// comparesRanges reports whether a node can compare part of a replica's versions in a repair.
func comparesRanges(f Format) bool { return f >= message.FormatRanges }

// sendsClocks reports whether a node sends its clocks, and follows the cluster time.
func sendsClocks(f Format) bool { return f >= message.FormatClocks }

// answersRequests reports whether a node answers ack requests and RPCs.
func answersRequests(f Format) bool { return f >= message.FormatNotes }

// readsSketches reports whether a node accepts a sketch in place of a digest.
func readsSketches(f Format) bool { return f >= message.FormatSketch }

// readsSignatures reports whether a node accepts signed updates.
func readsSignatures(f Format) bool { return f >= message.FormatProofs }

// Since release 0.3.

// givesVerdicts reports whether a node has an accounted vector. It can then say which updates are dead, even
// in a space without a model, and can tell by itself that it needs a resync.
func givesVerdicts(f Format) bool { return f >= message.FormatJoin }

// hasSeats reports whether a node takes part in excluding and readmitting voters.
func hasSeats(f Format) bool { return f >= message.FormatJoin }

// reportsStarting reports whether a node says in its ACKs that it is starting or leaving.
func reportsStarting(f Format) bool { return f >= message.FormatJoin }

// Since release 0.4.

// canRevive reports whether a node records the versions of pruned incarnations, and can revive them.
func canRevive(f Format) bool { return f >= message.FormatPrunings }

// reportsClean reports whether a node says in its ACKs that it is clean, or may have missed deletes.
func reportsClean(f Format) bool { return f >= message.FormatPrunings }

// hasTags reports whether a node has a model for the space of tags and readiness.
func hasTags(f Format) bool { return f >= message.FormatPrunings }

// Since release 0.6.

// usesPages reports whether a node requests and serves pages of retirements and seats.
func usesPages(f Format) bool { return f >= message.FormatPages }

// sharesCheckpoints reports whether a node adopts a peer's checkpoint.
func sharesCheckpoints(f Format) bool { return f >= message.FormatPages }

// keepsDoubts reports whether a node records doubts, and passes them on.
func keepsDoubts(f Format) bool { return f >= message.FormatPages }

// knowsUninformed reports whether a node distinguishes uninformed nodes from other dirty ones.
func knowsUninformed(f Format) bool { return f >= message.FormatPages }

// readsDeclinedRetry reports whether a node understands [message.Message.DeclinesRetry].
func readsDeclinedRetry(f Format) bool { return f >= message.FormatPages }

// Since release 0.7.

// reportsStranded reports whether a node says in its ACKs how long it has waited for nodes that are gone.
func reportsStranded(f Format) bool { return f >= message.FormatSummaries }

// acksPruned reports whether a node acknowledges pruned incarnations, instead of leaving them out of its answers.
func acksPruned(f Format) bool { return f >= message.FormatSummaries }

// acceptsLongAckRequests reports whether a node accepts ack requests for more than 16 incarnations.
func acceptsLongAckRequests(f Format) bool { return f >= message.FormatSummaries }

// knowsNewcomers reports whether a node understands [message.Message.IsFromNewcomer].
func knowsNewcomers(f Format) bool { return f >= message.FormatSummaries }
