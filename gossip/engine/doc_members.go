// # Members: collection
//
// With Config.Collect, tombstones are dropped once they are proved to be known to all live members
// (R6 to R8). Age alone never drops one. While any wait, members write reports. From these a clean
// node finds the stable time, if all have reported with the same members and the same updates
// of former members. So the live members must stay the same for about three ReportIntervals now and then.
//
// A failed node only keeps the stable time RemoveAfter in the past (R10). [Engine.Stable] and
// [Engine.Awaited] say what holds collection back. Package members finds that out; collect.go drops
// what is dead up to the stable time.
//
// # Members: seats
//
// Collection and surveys need a majority of the voters (R16). A node with a new name is a voter at once.
// A majority excludes a failed voter in two steps, within about two ReportIntervals, and readmits it in
// the same way when it returns. A minority can do neither. Exclusion never discards a node's writes. No
// change begins while a member runs a release without FormatJoin.
//
// If half of the voters fail within one step, collection stops until they return, enough new nodes join,
// or [Engine.Retire] is called. Each dead name keeps its seat. If it wrote, it also keeps a vector entry
// until Retire lets that vanish. Config.MaxReplicas bounds both.
//
// # Members: guests
//
// A guest is a node to which only one member has a connection, given by the caller ([Engine.SetGuest]).
// The two exchange messages as members do. Each passes on live what the other side writes. Nobody's
// writes wait for a guest, and nothing between the two times out while a slow stream carries it
// ([Engine.Wait]).
//
// The other members know of it by its reports. Who has reported within RemoveAfter counts as a member
// everywhere, whether membership names it or not (R10). So two clusters that are connected by one
// stream agree on who must know a delete, and collect together.
//
// Apart, at most one side may collect. So each side must know how many the others are, before it gets
// anything that they wrote ([Engine.Lives], [Engine.Hear]). A member that knows of too many, or of
// updates that are not here, reports that nothing is safe: then its cluster collects nothing.
//
// Two that meet for the first time may both have collected before. If a guest has never heard of
// anything that a node retains, nothing of that was deleted there. Then the guest's floors do not make
// the node unsure (R9).
//
// The simulator lets clusters meet and part at random (TestClustersMeetOverStreams in package sim).
//
// # Members: followers
//
// A follower takes everything from one node, and gives nothing ([Engine.SetFollower], [Engine.Follow]).
// It asks, and is answered and fed live. Its leader takes nothing from what it says: no updates, no
// reports, and not that there are others. So the leader's members neither know of it nor wait for it.
//
// To the follower the leader is a guest that counts for no majority. With each ACK the leader says up to
// which time its members have collected. The follower collects the same, once it knows what the leader
// knew, and has heard from each of its members that they do. The leader does not have what the follower and its
// members wrote, so their tombstones stay: they may hide what the leader still has.
//
// A follower that has just started gets the state of its own cluster first ([Engine.Synced]). It listens to
// its leader after that, or after a minute.
//
// A follower that was away for long resyncs with its leader (R9). It refuses the updates that its own A
// declares dead, because they may have been replaced or deleted by updates that the leader never gets.
//
// # Members: former nodes
//
// Vectors would grow with every start of every node. So what has ended travels beside the log,
// like the reports: one [Retirement] for each node name, and two of one name are merged.
//
// A life that retains nothing and never writes again is forgotten (R13). When the stable time
// passes the moment at which a member last heard of it, all members know all of it. From then on
// it is left out of digests and ignored in messages. The 64 latest such epochs of a node are
// named, the older ones told by one number.
//
// The retirement carries a proof: the hash of the view on which all members had agreed. A node that had
// not reported that view may have missed tombstones, so it becomes unsure and resyncs. So does a node that
// has received more of the incarnation since; it drops those late updates.
//
// A node is gone when it leaves in order ([Engine.Depart]), or when another node declares it lost
// ([Engine.Retire]). It no longer counts toward a majority, and nobody waits for its updates after the
// final version in the retirement. A node that holds later updates raises the final version, so Retire
// removes no write.
//
// If a lost node comes back, it is told so and begins a new incarnation. If the old one has vanished, it
// issues again what it wrote after the final version. So a value that a deleter had seen does not come
// back (TestLostNodeReturns).
//
// A Retire without a majority pins all existing incarnations, so that they never vanish. The other nodes
// may be running behind a partition, and hold more of their updates.
//
// # Members: identity and clocks
//
// A node takes a new epoch when a digest shows a later life of its name, or updates under its id
// that it never wrote (R1). What others are not known to have of its old life it issues again. The
// new epoch is the wall clock's and up to 17 minutes more, at random: the clock may have stepped back to
// the very millisecond of an earlier life (TestNewEpochIsNotTheClocks).
//
// When a machine is restored with its memory, a node goes on from an earlier moment of its life. Others
// know what it wrote after that, under dots that it uses again. It fetches these updates, and issues
// again what it has written under the same dots. What it wrote last before that moment may be deleted
// elsewhere, so it waits until others have told what they have there (TestRestoredWithItsMemory).
//
// Two contents of one dot are a fork. The larger hash stays, here at once and everywhere by
// repair.
//
// Timestamps, drift and expiry go by the cluster's time ([clock.Cluster]), timers by the node's
// own clock. An ACK says what its sender's clock shows and what it takes for the cluster's time;
// the SYN's time bounds how long ago that was. A node of an earlier release goes by its own
// clock: of two nodes the other one follows it.
//
// A node that was alone may have written under a clock that was far ahead. When it hears the
// others, it ends its life before these writes and issues them anew in the next one, with the times
// that they should have had (TestWrittenAloneUnderAWrongClock). So what others wrote or deleted
// since then wins. It also resyncs: its own writes may have hidden others' updates.
//
// Such a time may be before the stable time of others. That does no harm: from when they know of the
// new life they wait for its first report (R7), and that comes after all of these updates. But
// others may have collected a delete that would win, if the node was no member meanwhile. Then the
// value may stay or be removed, like any write that only a returning node has.
//
// Others hold updates that are more than MaxDrift ahead for two Timeouts, so that their writer
// can do that. Then they take them as they are. Their own timestamps run ahead from then on,
// until time has caught up.
//
// # Members: replaced processes
//
// A process that was suspended or cut off may find that another one has taken its place under its
// name. Others take its life for past, so it cannot gossip any more. What only it has written
// another node passes on, of another name, that joins for that and writes nothing itself
// ([Engine.Bequest], [Engine.Inherit]; package gossip does it). The updates keep their times, and
// are those of one more life of the process: its own may have vanished.
//
// How far others know its own life their digests say. If it has vanished they do not, and what the
// process sent last, without hearing that it arrived, is handed over again. So a key of that may
// come back whose delete was collected meanwhile.
package engine
