// Package links tracks the state of a node's links: ordered connections that carry new updates to
// peers as soon as they are written. See gossip/design/protocol.md.
//
// # Cursors
//
// A replica is fresh while some link's peer lacks updates of it ([Links.MarkFresh]). Each link has
// one cursor per fresh replica, which marks what the peer has or was sent ([Link.Advance]). Cursors
// therefore cost nothing when all peers are up to date. [Links.Next] returns what a link should
// carry next.
//
// # Windows
//
// A receipt acknowledges the live messages that the peer has processed. A link's window limits how
// much may be in flight without a receipt. Further updates wait in the log, where they may be
// superseded. The window grows while it is full and receipts are prompt, and shrinks when they
// stay later than jitter explains. A link also pauses if its receipts are late and most of its
// updates are superseded before they are sent.
//
// [Links.Room] returns how much the node can write before too many of its links are full.
//
// # Plumtree broadcast
//
// In a large cluster, nodes forward updates, so a writer's updates may arrive over several links. A
// node prunes all but the first ([Links.RecordDuplicate]), which leaves one tree per writer. It
// grafts the pruned links again ([Links.ResetRoute]) when its tree link breaks, or when exchanges
// beat that link three times in a row ([Links.RecordMiss]). A new writer starts on other writers'
// trees ([Links.BorrowTrees]), and a node outside those trees grafts after the first miss.
//
// A node that has no source for a writer withholds what it gets from exchanges ([Links.IsWithheld]),
// so that no peer adopts it as a source. It forwards the first live copy instead ([Links.Resend]).
//
// In a cluster with zones, the caller routes the updates on some links itself ([Link.Fixed]), and
// keeps spare links to other zones idle ([Link.SetStandby]).
//
// Each link records the replicas that arrive over it first ([Links.DeliveredBy]), so handling a
// broken link does not scan all replicas.
//
// # Invariants
//
// [Links.Check] verifies that only fresh replicas have cursors, and that the in-flight counts are
// right. It also verifies that forgotten replicas leave no state, and that links and routes agree.
package links
