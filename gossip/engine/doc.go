// Package engine is the pure core of a node: anti-entropy by scuttlebutt reconciliation,
// made safe for real networks.
//
// It decides everything and does nothing: no sockets, clocks, goroutines or
// global randomness. Its caller hands it messages, the time, and local writes,
// and does the work that comes back:
//
//	out, err := e.Step(now, message)   // a message arrived
//	out, err := e.Write(now, "space", drafts)
//	out := e.Tick(now)                 // at e.Next() or later
//	out = e.Feed(now, ready)           // when out.Fresh was set, or a link can take more
//	for _, env := range out.Send { … } // then look at out.Changed
//
// The same calls with the same seed give the same output, byte for byte.
//
// # State
//
// A replica is one life of a node. It numbers its updates 1, 2, 3 … over all spaces. For each
// replica the engine keeps:
//
//   - a log of the updates that it retains, in the order of their versions;
//   - the vector V: everything up to here is known;
//   - the horizon H: what is known may hide something that only updates up to here explain;
//   - the floor: all members have known everything up to here, so a hole below it may be a collected tombstone;
//   - the accounted vector A: an update up to here that is not retained is dead (see "Recovery: the rule").
//
// A space is a name and the [model.Model] attached to it. The model decides which updates
// supersede which. A version that a log lacks was superseded or collected, unless the node is unsure.
//
// A node is unsure if it may retain a dead update or lack a live one. It is clean if it is not unsure,
// and V is at or above H everywhere. Then A is V, and its state is exactly the models' value over all
// updates up to V. Otherwise it is dirty.
//
// # Where to look
//
//	a delete is collected      internal/members says when, internal/collect what; collect.go does it
//	a live update is packed    internal/links says for whom, internal/pack how; feed.go does it
//	a lost update is mended    internal/repair finds it; repair.go fetches it
//	a node was away too long   resync.go joins a peer's state; accounts.go says what is dead
//	no peer is clean           survey.go
//	the majority changes       internal/members decides; quorum.go spreads it
//	a write is confirmed       confirm.go asks, requests.go answers
//	a message arrives          step.go
//
// Parts that need nothing of the engine are packages:
//
//	gossip/message      what nodes send each other
//	internal/collect    what is dead, or will expire, in the order in which it may go
//	internal/links      what is on its way over links, and what their far ends have
//	internal/members    what all members know, and so may be collected; seats; former lives
//	internal/pack       which updates go into a message, and what its holes mean
//	internal/repair     what two nodes retain that should retain the same, and do not
//	internal/schedule   whom a node turns to
//	internal/sketch     in a few bytes, how two vectors differ
//	internal/spec       an exhaustive model of collection and recovery; tests only
//	internal/updates    the log of a replica, and all hashes
//
// The state of the engine itself lies in layers (layers.go). Each embeds the one below and can touch
// nothing of those above. [Engine] is the protocol, on top.
//
//	layer       what it holds                       files
//	history     each replica's log, V, H, A, floor  replica, replaced, clocks, accounts, unsure, journal
//	store       spaces, and what waits to go        space, collect, expiry, scrub, quota
//	packer      what goes into a message first      fill, size
//	peering     peers, and whose turn it is         peers, crowd, partners, rounds, format, sketch, explain
//	membership  what all members know; seats        report, view, quorum
//	linking     fresh updates, over links           link, live, feed, prune, streamed, guest, follow
//	repairing   what exchanges cannot mend          resync, cleaning, repair, union, survey
//	identity    who this node is                    epoch, stolen, past, retire, bequest, apply, restore
//	confirming  who has what was written here       confirm, holders, requests
//	Engine      SYN, ACK, FIN, PULL, PUSH           engine, step, exchange, digest, pull, catchup
//
// These are no packages, because they would export more than they hide. Exchanges, links, resyncs
// and new lives all move V, H and floors, and add and remove updates. So a package of the two lowest
// layers would have about a hundred exported names, and each one above it would need most of them.
//
// [Engine.Check] tells whether the state keeps its invariants, with those of the packages; package
// sim calls it after each event.
//
// A change that is to change nothing leaves the traces of the simulator as they are:
//
//	go test ./gossip/sim -run 'TestSwarm$' -seeds 100 -hash -v | grep traces
//
// # Exchange
//
// A round picks a peer, and the two tell each other what they lack:
//
//	SYN   my digest
//	ACK   what you lack, and my digest; if both know the same, the state hashes instead
//	FIN   what you lack
//	PULL  I still lack something: go on from here
//	PUSH  the answer, at most 128 KiB of updates at a time
//
// PULL and PUSH go on until the budget of the exchange is used up. So the receiver sets the
// pace. A digest that is too long for one message goes as parts of one snapshot; in large clusters a
// sketch mostly stands for it.
//
// A side that lacks very much catches up, if it has Config.Window:
//
//	PULL  you may send so many bytes, whatever the budget
//	PUSH  again and again while that lasts, one in each Tick
//	PULL  half of it has come: you may send more
//
// What is under way is bounded by the receiver, and nobody else waits for more than one
// message. A peer that has others' live messages to carry sends smaller ones and pauses
// between them (TestCatchUpGivesWay). After a loss the receiver asks anew from where it is.
// When nothing comes for a second, rounds go on with another peer.
//
// # Rounds
//
// Interval is the time between rounds. News that links do not bring to all others make the
// next rounds follow at MinInterval, as many as an epidemic needs. While peers know the same,
// rounds get rarer, up to MaxInterval. One round in ten tries a failed peer.
//
// An exchange that was not answered is given up when the next one begins: after four times as long
// as answers usually take, and an Interval at most. If a late answer comes, or answers take more than
// half an Interval, it is given longer (TestRoundTripsLongerThanInterval).
//
// A node that hurries without links turns to two peers at a time. A peer to which streams do
// not arrive gets messages no longer than a datagram (TestStreamsThatDoNotArrive).
//
// # Rules
//
// Comments and tests cite these rules by their numbers.
//
//	R1   Identity. Only a replica itself writes under its id. A node that cannot be sure of
//	     that begins a new life, with a higher epoch, and issues again what others lack.
//	R2   Versions of a replica have no gaps, over all spaces.
//	R3   A batch is all that its sender retains of one replica with From < version ≤ Through.
//	     It is applied if From ≤ V < Through; then V is Through.
//	R4   A hole in a batch whose reason is not in the same message is open. Who applies one
//	     raises H to all that the sender knew, and to the sender's H.
//	R5   Only a clean node collects, or reports a time as safe. A node that stays dirty resyncs
//	     with a peer, starting from a complete snapshot of what it lacks.
//	R6   Members report their last version, their clock, and up to when they know everything.
//	R7   A time is stable when all live members have reported that they know everything up to
//	     it, and they are a majority of the voters (R16).
//	R8   What is dead is collected when its time is stable. That raises the floor.
//	R9   An update at or below A that a node does not retain is dead. A hole below the sender's
//	     floor may hide a collected tombstone, so it makes the receiver unsure and needs a resync.
//	R10  A failed node does not take part in collection, but holds back tombstones younger than
//	     RemoveAfter. It stops doing so after RemoveAfter, or when it is declared lost. A node
//	     known only by its reports is a member until the last one is RemoveAfter old. A node
//	     that leaves in order stops being a member at once.
//	R11  A node that joins writes nothing before a member has admitted it.
//	R12  Nodes reconcile by one join, the resync: each takes what the other retains, unless its
//	     own A says that the update is dead. Clean nodes with equal vectors and different state
//	     hashes resync too. A node that no clean peer can help surveys all members.
//	R13  An incarnation that never writes again, and of which nothing is retained, vanishes when
//	     all live members know all of it, unless it is pinned. Retiring a node removes no update.
//	R14  Updates of a space without a model are kept and passed on. A node that relays a space
//	     can prove updates dead by A, but a resync with it cannot end another node's doubt.
//	R15  Updates of one write that are to show together share a timestamp. No message parts
//	     them, unless they fit into none.
//	R16  A node's seat says whether it is a voter. Only a majority excludes a failed voter, or
//	     readmits one that has returned. It does so in two steps, and between them a majority
//	     must be one of both the old and the new voters. A node without a seat is a voter.
//
// # Invariants
//
// Package sim checks these after each event. Its comment lists the exceptions, and I16 to I18.
//
//	I1   V grows, but for a replica that is cut short or forgotten.
//	I2   One dot, a replica and a version, has one content everywhere.
//	I3   The state of a clean node is the models' value over all updates up to V.
//	I4   Clean nodes with equal vectors have equal state hashes.
//	I5   H is at or above all that the sender of an applied open hole knew.
//	I6   A collected tombstone was known to all live members, and to the failed ones too if it
//	     was younger than RemoveAfter.
//	I7   A value does not come back after a node that had seen it has deleted it. A node that
//	     has known of the delete never accepts the value again, whether it is clean or not.
//	I8   An applied batch begins at or below V.
//	I9   Nothing that is retained supersedes anything else that is.
//	I10  When all is quiet and connected, all nodes soon agree.
//	I11  No message is longer than its limit.
//	I12  Sharing conserves the sum of rates (package flowcontrol).
//	I13  A message that comes late, twice or in another order changes nothing.
//	I14  Restarts leave nothing behind.
//	I15  All of this holds after any restarts.
//	I19  A node discards a value only if another update supersedes it, or it is issued again.
//
// # The paper
//
// Paper is R. van Renesse, D. Dumitriu, V. Gough, C. Thomas: "Efficient Reconciliation and
// Flow Control for Anti-Entropy Protocols", LADIS 2008. What it says is tested:
//
//	§3  versions grow, only the owner writes       TestPaperVersionsGrow
//	§3  digest {(r, max µ(r))}                     TestPaperDigestIsMaxima
//	§3  delta: what is newer than the digest       TestPaperDeltaIsWhatIsNewer
//	§3  leaving one out leaves all later ones out  TestPaperTruncationIsPerParticipantPrefix
//	§3  scuttle-depth, scuttle-breadth             pack: TestOrdersAgainstObvious, TestBreadthIsFair
//	§3  one exchange reconciles both sides         TestPaperExchangeReconciles
//	§3  the cost follows what is new               TestPaperCostFollowsWhatIsNew
//	§3  Figure 1: equal vectors, different state   TestHolderOfSuccessorDies
//	§4  two nodes share their rates                flowcontrol: TestShare, TestShareIsFair
//	§4  rates adapt to overflows                   flowcontrol: TestAIMD; sim: TestPaperAIMD
//
// # Limits
//
// Everything that the network can grow has a limit in [Config]: peers, replicas, spaces, and
// the sizes of messages. MaxUpdate is for what this node writes: the message of a larger update
// of another node is longer than MaxStream by as much.
package engine
