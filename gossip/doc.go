// Package gossip replicates application state to all nodes of a cluster. Every node holds the whole
// state, and reads and writes it locally. There is no leader and no quorum: nodes that are cut off go
// on working, and reach the same state when they meet again.
//
//	node, err := gossip.Start(ctx, gossip.Config{
//		Name: "amy",                          // stable, unique in the cluster
//		Bind: "10.0.0.1:7946",                // UDP and TCP
//		Join: []string{"gossip.example:7946"}, // nodes that may be running already
//	})
//	if err != nil {
//		return err
//	}
//	defer node.Close()
//
//	var colours model.Map[string] // from package model
//	if err := node.Attach("colours", &colours); err != nil {
//		return err
//	}
//	if err := colours.Set(ctx, "sky", "blue"); err != nil { // visible here at once, elsewhere soon
//		return err
//	}
//	colour, ok := colours.Get("sky") // never waits for the network
//	for c := range colours.Watch(ctx, model.WatchConfig{State: true}) { // the state, then each change
//		fmt.Println(c.Key, c.Value)
//	}
//
// # Spaces
//
// A node holds any number of spaces. A space has a name and a model, which is a replicated data type.
// Package model has several, and explains how to write one. A node also stores and passes on the
// updates of spaces that it has not attached, or that it has detached with [Node.Detach].
//
// All nodes must attach the same type of model under one name. If this node's past or another node
// shows a different type, Attach returns [ErrModelType]. A model of your own must name its type for
// that, as those of package model do.
//
// Two nodes may attach different types before they hear of each other. Both go on then, but what the
// space shows is meaningless, and the nodes do not repair each other's state. The conflict is logged
// and counted, and Status.Spaces shows it for as long as it lasts.
//
// # What is promised
//
// A write is visible at once on the node that made it, and about a millisecond later on every other
// node. Nodes that have received the same updates show the same state, even if messages were lost,
// delayed or repeated. Status.Clean says whether a node's state is exact for all that it has received.
//
// Without Config.Dir nothing is stored on disk. A crash then loses the writes that no other node has
// yet, and everything is lost when the last node stops. [Node.Leave] hands over the latest writes
// before the node stops; [Node.Close] does not.
//
// # Restarts and names
//
// A node that restarts is a new replica with the same name, and fetches what it lacks. Two live nodes
// cannot have one name: the later one fails with [ErrNameTaken]. Usually Start returns that. If the two
// could not see each other at that time, [Node.Err] returns it after [Node.Done]. Of a node that was
// suspended or cut off and its replacement, the replacement stays.
//
// The replaced node first hands over the writes that only it has. For that it joins once more, as "amy
// (replaced)", for a few seconds at most. These writes keep their timestamps, so later writes by others
// win. Later deletes win too, unless their tombstones were collected already (see Deleting).
//
// The log says how many keys were handed over. It also says how many only this node may have, because
// it reached nobody: they can still be read from the attached models. A node with Config.Dir hands
// nothing over, as its writes are back when it starts again with that folder.
//
// # State on disk
//
// With Config.Dir a node keeps its state in a folder, and loads it when it starts again. Any node, or
// all of them at once, can be killed at any moment: acknowledged writes are still there, and deleted
// keys stay deleted. Each node needs its own folder. Some nodes of a cluster may have one, and others
// not.
//
// By default a write returns when it is durable. Readers and other nodes see it earlier. Config.Sync
// can make writes return at once, but then a crash may lose the latest ones on this node:
//
//	Config.Sync   a write returns     lost if the process is killed  lost if the machine fails
//	SyncAlways    when it is durable  nothing                        nothing
//	SyncInterval  at once             the last milliseconds          the last second
//	SyncNever     at once             the last milliseconds          what the system had not written
//
// If another node already has a lost write, this node gets it back from there.
//
// The folder takes at least 16 MiB, as log files are allocated ahead. Leave room for 100 MiB plus four
// times the size of all keys and values.
//
// While the disk is full or fails, or the folder is gone, reads and gossip go on, and local writes return
// [ErrStore] with the cause. The node tries again every second. Once the disk works, the node stores
// everything that arrived meanwhile, and accepts writes again.
//
// [Node.Backup] writes a consistent snapshot of the state to a stream while the node runs. [Restore]
// makes a new folder from it, for the same node or another one. If that node joins a running cluster,
// it catches up: keys deleted or overwritten since the backup stay so. To bring old values back, read
// them with [OpenBackup] and write them again.
//
// A virtual machine may be restored from a snapshot of its disk, and also of its memory. Its nodes then
// catch up as if they had been away. If the memory was restored too, a node may lose writes that it
// makes before it has heard from another node.
//
// If a file was changed or cut, Start returns [ErrDamaged] and says where. Only the end of the newest log
// is taken for a write that a crash has cut off. With Config.Refill the node instead moves the damaged
// files aside, and fetches everything from the other nodes; [Node.Synced] waits for that, also if the node
// starts again meanwhile. If there are no other nodes, use Restore with a backup and a new folder.
//
// # Members
//
// [Node.Members] lists the members of the cluster as this node sees them, and [Node.MemberEvents]
// iterates over changes. Each member may publish metadata about itself, in any format and of any size
// up to Config.MaxUpdate. Set it with Config.Metadata, and change it with [Node.SetMetadata].
//
// Metadata is a model.Presence in a space that the node manages itself. For typed or several values,
// attach a Presence of your own. The metadata of a failed node is hidden until the node returns. When a
// node leaves, or has been gone for Config.RemoveAfter, another node deletes its metadata.
//
// The results of Members and [Node.Status] can be encoded as JSON. Package debug serves them over HTTP,
// with the data of the attached models.
//
// # Joining
//
// A node that finds others when it starts accepts local writes as soon as one of them counts it as a
// member, a few messages later. Until then Set waits, and TrySet returns [ErrJoining]. If that has not
// happened after five seconds, the node serves alone.
//
// Two clusters merge only if a node of one has a seed in the other. It is not enough that they have the
// same id, key and node names, or that a node of one takes over the address of a node of the other. So
// a node that restarts must have a seed, or be the seed of others.
//
// The node tries all addresses of Config.Join at the same time, until one answers. Until then it serves
// alone. It logs a warning that names each seed and the reason: nobody is there, the key or the cluster
// id differs, or the name does not resolve. The warning is repeated after 10 s, and then at intervals
// that double. Status.FailedSeeds and the metric failed_seeds show the same while the problem lasts.
//
// # Concurrency
//
// All methods of Node, and of the handles of package model, are safe for concurrent use.
//
//   - Reads do not block each other. They wait at most until one message is applied, about a
//     millisecond, and a map's Get hardly ever waits.
//   - Writes are applied one at a time. The context of a call limits how long it waits; if the context
//     is done already, nothing is written.
//   - No lock is held while the body of an iteration, a watch or MemberEvents runs, nor while the
//     handler of Config.Logger does. They may call anything, and take their time.
//   - The whole node waits while a function given to Update, SetIf or Resolve runs, or a method of a
//     model. They must be quick, and must not call the node.
//
// A watch iterates over the changes of a model. Writes and messages do not wait for a slow watch. It
// keeps one pending entry per key, so it skips to the latest value. Each watch makes the writes to its
// space a little slower. A watch ends after the last change when the node closes; [Node.Close] says
// what it waits for.
//
// # Live updates
//
// A node sends each write at once, over permanent connections to other nodes, called links. In clusters
// of up to 16 nodes every node has a link to every other one. In larger clusters nodes have fewer
// links, and pass updates on. A slow peer holds up nobody else. If a value is overwritten while it
// waits to be sent, only the new one is sent.
//
// A link on which nothing gets through, for example because a firewall drops its packets, is replaced
// within 15 seconds. The new link brings what was lost.
//
// Gossip rounds find whatever the links have missed. There is one per Config.Interval, and fewer while
// nothing changes. If connections cannot be made, or with Config.RoundsOnly, rounds carry all updates.
// A node with a new update then starts a round within Config.MinInterval.
//
// # Catching up
//
// A node that lacks many updates fetches them from one peer, as fast as it can apply them. At most
// Config.Window bytes are in flight. If the peer fails, another one continues from there.
// Status.CatchUp shows the progress. On a slow network, Config.CompressAbove helps.
//
// The peer serves several such nodes in turn, and slows down while others write.
//
// [Node.Synced] waits until a node that has just started has everything that its peers had at that
// time. Until then, reads may miss data. Status.Synced says whether that is over.
//
// # Flow control
//
// If a cluster gets more updates than gossip can carry, it falls further and further behind. To prevent
// that, nodes agree on how fast each may write (see package flowcontrol). Above that rate Set, Update
// and Delete wait for their turn, for as long as their context allows, and TrySet returns
// [ErrThrottled]. Reads are never throttled.
//
//   - Bursts are free up to about one Config.Budget, some ten thousand small updates.
//   - Nothing is throttled on a single node, or in a cluster that keeps up. Neither is a writer that
//     overwrites the same keys before others have received them.
//   - Under overload capacity is shared fairly: a node that needs little gets it, and the others share
//     the rest equally. In a cluster of two or three, that can also happen while a new node fetches a
//     lot of data.
//
// [FlowQuota] is the default. [FlowAIMD] is the controller of the scuttlebutt paper: slower, but
// without assumptions. With [FlowOff] nobody ever waits. All nodes should use the same setting: a node
// with FlowOff writes as fast as it likes, at the expense of the others. Status.Rates has the rates.
//
// # Errors
//
//   - [ErrClosed]: the node is closed, or is leaving. Reads still work.
//   - [ErrNameTaken]: another live node has the name.
//   - [ErrTooLarge]: one update, or the whole of a Map.Edit, is larger than Config.MaxUpdate.
//   - [ErrThrottled]: gossip cannot carry more at present. Either the call does not wait, or its
//     context ended while it waited; then the context's error is wrapped too.
//   - [ErrQuota]: the space is full (see [SpaceConfig]).
//   - [ErrNoRight]: Config.MayWrite does not let this node write to the space (see Rights).
//   - [ErrJoining]: the node is still joining; Set would have waited.
//   - [ErrClock]: returned only by nodes of earlier releases, while their clock is far ahead. Current
//     nodes correct their clock (see Clocks).
//   - [ErrAttached], [ErrNotAttached]: the space already has a model, or has none.
//   - [ErrModelType]: the space has, or had, a model of another type.
//   - [model.ErrDetached]: the model is not attached to a space.
//   - [ErrNotHandedOver], from Leave: the node had keys that no other node may have.
//   - [ErrUnknownNode], [ErrAlive], from Retire: nothing is known of the node, or it has not failed.
//   - [ErrStore]: the disk of Config.Dir fails.
//   - [ErrNotDurable]: the write was made, but a crash of this node may lose it.
//   - [ErrLocked], [ErrOwner], [ErrDamaged], [ErrNewer], from Start: Config.Dir cannot be used.
//   - [ErrExists], from Restore: Config.Dir already has a state.
//   - [ConfirmError], from Confirm: too few nodes have the write. It names those that lack it.
//   - [ErrToken], from Await: the text is not a token of this cluster.
//   - [ErrLost], from Await: the write is lost, or its node has made it again as a new replica.
//   - [ErrStream], from Sync: the stream is damaged, or carries something else.
//   - [ErrReplaced], from Sync: a later stream connects the same two nodes.
//
// If a write returns any error other than ErrNotDurable, nothing was written.
//
// Invalid messages, and those of another cluster, are dropped without effect. The metric dropped_total
// counts them. The log has at most one line per second for each reason.
//
// # Limits
//
// A write that exceeds a limit returns an error that names it. The last column is the metric that
// counts such cases, without its prefix scuttlebutt_.
//
//	what                       limit      set by                when exceeded       metric
//	node, cluster, space name  128 bytes  fixed                 error
//	key and value, together    1 MiB      Config.MaxUpdate      ErrTooLarge
//	keys of one Map.Edit       2,048      fixed                 ErrTooLarge
//	and all they have          1 MiB      Config.MaxUpdate      ErrTooLarge
//	arrays nested in a value   100        fixed                 error
//	value of a counter         int64      fixed                 model.ErrOverflow
//	keys of a space            none       SpaceConfig.MaxKeys   ErrQuota            quota_refused_total
//	bytes of a space           none       SpaceConfig.MaxBytes  ErrQuota            quota_refused_total
//	writes in a second         agreed on  Config.Flow           wait/ErrThrottled   throttled_total
//	updates ahead of time      10 min     fixed                 updates wait        held_total
//	spaces                     1,000      fixed                 error; others wait  batches_refused_total
//	replicas                   100,000    fixed                 error; others wait  batches_refused_total
//	peers                      10,000     fixed                 messages dropped    dropped_total
//	updates of an exchange     1 MiB      Config.Budget         the next has them   exchanges_total
//	updates of a catch-up      1 MiB      Config.Window         the rest waits
//	message on a link          16 MiB     fixed                 the link ends       transport_total
//	waiting for a Sync         16 MiB     fixed                 it is sent again    dropped_total
//	datagram                   1,200 B    Config.MaxDatagram    goes over a link
//
// The size of an update is that of its key and value, and about 100 bytes. It is larger in models whose
// updates record what their writer had seen. MaxUpdate limits what a node writes, not what it accepts
// from others, so it can be changed one node at a time. The limit on nested arrays applies to maps too.
// What another node nests deeper reads as absent.
//
// Each start of a node that writes something counts as one replica. Updates beyond the limits on spaces
// and replicas wait until there is room, and so do later ones of the same replica. Updates of other
// replicas do not wait. If there are too many peers, a member takes the place of one that is not a
// member.
//
// Decoding a message takes at most 64 times its size in memory. Package swim lists the limits of
// queues, connections and members.
//
// Except for Map.Edit, a write may consist of any number of updates, but everybody else waits while
// they are made. There is no limit on the number of watches either, nor on the changes that wait for
// them. All data is in memory, once.
//
// Below the limits, time grows in proportion to the data. The exception is a register that many nodes
// set at the same time: each write looks at all its current values.
//
// # Full spaces
//
// [Node.AttachWith] limits how far local writes may fill a space. Each node has its own limits. Updates
// from other nodes are always accepted, so a space may exceed its limits. Deletes are still possible
// then, and so are writes that replace at least as much as they add.
//
// # Deleting
//
// A deleted key leaves a tombstone. The tombstone is collected, that is, dropped, once all live members
// are proved to know of it, and only if they are a majority. There is no grace period, and deleted keys
// stay deleted through partitions, restarts, and node replacement, within the limits below.
//
// While tombstones wait, members report to each other what they know, at most once per
// Config.ReportInterval. Collection takes about three such intervals. The set of live members must stay
// the same for that long now and then.
//
// A failed node holds back only the tombstones that are younger than Config.RemoveAfter. If it returns
// later, it drops the keys that were deleted meanwhile, and keeps the writes that only it has.
//
// The nodes that count toward the majority are called voters. A node with a new name is a voter at once,
// and a node that leaves in order stops being one. A majority excludes a failed voter within about two
// report intervals, and readmits it when it returns. Exclusion never discards a node's writes. A minority
// cannot change the voters, and no change begins while a member runs an earlier release.
//
// If half of the voters fail before they can be excluded, collection stops. It resumes when they return,
// enough new nodes join, or [Node.Retire] is called for them. Status.Waiting, Status.WaitingFor, the
// metric collection_waiting_for, the debug page, and a log warning name the nodes that collection waits
// for.
//
// Each dead name keeps a small record on every node. Beyond 100,000 names, no new node can be excluded.
// A node that wrote anything also keeps an entry in the version vector. After Retire, that entry goes
// once none of the node's updates is retained.
//
// The guarantee has these limits:
//
//   - It is complete only once every node is upgraded. While nodes of earlier releases take part, a
//     partition or a restart can bring a deleted key back.
//   - A delete is forgotten if every node that knew of it loses its state. While those nodes are
//     unreachable, a node that never applied the delete may keep showing the value.
//   - A write is lost if all nodes that hold it are lost. Then the value that it overwrote may be lost
//     too, or a delete that it replaced may not take effect.
//   - The deleting node may fail or be cut off before the majority has the value that it deleted. If
//     that value's only holders are cut off for longer than RemoveAfter, the value can reappear. It
//     disappears again when a node that saw the delete is reached.
//   - A write of a node that has since restarted, left, or been retired can be lost. That happens if its
//     only holders are cut off for longer than RemoveAfter, and the others retain nothing else of that
//     replica. A retired author that returns with its state makes the write again.
//   - A node that is cut off may write a key that others later delete without having seen that write. If
//     the tombstone is collected first, the write may either survive or be removed. All nodes reach the
//     same result.
//   - An update that disappears from a node without detectable damage looks like a delete, and spreads as
//     one. Damage that the node detects is healed from the members.
//   - With Config.MayWrite, two clean nodes that differ keep all values that either one has. So a value
//     that has reappeared on one node can spread to the others.
//   - The handoff from a replaced process can restore a deleted key (see Restarts and names).
//
// # Clocks
//
// The latest write of a key wins, so nodes need a common time. They use the median of their clocks, so
// a single wrong clock does no harm while nodes can reach each other. The node with that clock logs a
// warning that says how far it is off. Status.ClockAhead and the metric clock_ahead_seconds say so,
// too. Correct the clock, and keep it right with NTP; the node need not be restarted.
//
//   - A node alone uses its own clock. If that was more than 10 minutes ahead, its writes get corrected
//     timestamps when it meets others, or when the clock is set. Then later writes by others win. So do
//     later deletes, unless their tombstones were collected already (see Deleting).
//   - If two nodes disagree, both keep the time of the one that was there first, and both warn. If both
//     had written before they met, the later clock counts.
//   - If a majority of clocks jumps together, the cluster's time jumps with them.
//
// Nodes of earlier releases use their own clocks. If such a node writes with a timestamp more than 10
// minutes ahead, that write waits until its time has come.
//
// # Expiry
//
// A value with a TTL disappears from all nodes once the TTL has passed since the write, by the
// cluster's time. So values also expire on both sides of a partition, and on a node alone. Set a TTL
// with Map.SetTTL, Set.AddTTL or Counter.AddTTL. Releases without AddTTL keep showing what was added
// with it.
//
// A node hides an expired value within milliseconds, from all reads and watches at once. It does not
// come back if the clock is set back. Expired values are kept until they can be collected, like
// tombstones.
//
// # Why a key does not show
//
// [Explain] asks all members about a key, and says why one of them shows it, or does not. For
// example: "b holds back what c writes: its timestamps are 1h0m0s ahead of the time there".
package gossip
