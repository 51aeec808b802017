// # The store: what must wait
//
// An update must wait that builds on updates which are not known, for which there is no room,
// or whose time is more than MaxDrift ahead. V stays before it, and the digest marks its replica
// as held, so that peers send others first. It is tried again later, and as soon as the updates
// are known that it builds on. What was written in a life that is over may have gone with that, so it
// is awaited for a Timeout only. Then the update is applied without (TestEachUpdateWaitsForWhatItBuildsOn).
//
// A hole may be as late as its message's clock shows. If that is too far ahead, the batch is
// applied up to the last update that can be believed. Holes at its end wait until this node's
// clock is near. So what a node writes is later than all that it knows, seen or not
// (TestHolesOfAClockThatRunsAhead).
//
// # The store: expiry
//
// An update with a TTL expires when that has passed by the cluster's time. No message says so:
// each node finds out by itself, and tells the model, which hides the update. From then on it is
// dead: it supersedes what it did, and waits to be collected as tombstones do. While a node's
// clock may just have been set it lets nothing expire, for a Timeout at most.
//
// A floor says that all members know all of a replica up to there, not that all of it is dead:
// what has not expired stays. A resync removes an expired update that a clean peer has collected, like
// any other dead update.
//
// Expiring updates are not in the state hashes. One that is lost is repaired only along with
// another difference; one that is found damaged is fetched again, as are tombstones.
//
// # The store: spaces
//
// The updates of a space without a model are relayed, tombstones below floors included: they may
// be all that hides something when the space is attached (TestRepairLeavesRelayedTombstones).
// A node that relays a space takes part in resyncs of it, because A needs no model. But such a resync
// cannot end the other node's doubt (R14).
//
// The types of models travel beside the state hashes. A peer with a model of another type counts
// as one that relays, and a resync with it leaves that space out.
//
// [Limits] refuse local writes only. What a write would take the place of only the model knows:
// near the limit the update is applied on trial, and removed again.
//
// # The store: contexts
//
// A context lists what an update replaces: earlier updates of its key, and what those had replaced.
// Once all members have applied an earlier update, a model leaves out what that one had replaced. But
// a node may restart from an old copy of its store, without the earlier update, and with what that had
// replaced. So to drop such an update raises the floor, as to collect one does (R9). A node that was no
// member then may drop it before it gets what that had replaced. So it becomes unsure, and resyncs.
//
// # The store: damage
//
// State hashes do not notice when a copy changes in memory. So both sides of an exchange that
// finds equal vectors compare a part of what they retain with its content hashes. All of it has its turn
// in about ten minutes, in a large store in more. A part has 64 to 2,048 updates, and 4 MiB at most
// (TestDamageIsFoundAtTheNextExchange, TestPassOverLargeStore, BenchmarkScrub).
//
// No damaged copy leaves the node, so it cannot pass for a fork (TestDamageIsNotPassedOn). The node drops
// the copy, exempts its dot from A, and is unsure until a resync has brought the update back. A peer that
// gets a hole in its place becomes unsure too, so the loss does not spread as a delete.
//
// A model that is a [model.Verifier] is asked about its updates too, and is given again those that it
// no longer holds.
package engine
