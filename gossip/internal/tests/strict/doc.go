// Package strict runs random simulations that are checked by four rules:
//
//   - Every node ends with the last change of every key.
//   - No process stops showing a value before a call removes it or its TTL ends.
//   - Confirm keeps the promise in the comment on gossip.Live.
//   - Once the faults have ended, every node collects all of its tombstones.
//
// The oracle knows only the calls that succeeded and the faults, and reads only the models and the
// number of tombstones. If a run fails, fix the engine. Narrow a scenario only to a limit that the
// manual states, and list it here. Codes and titles refer to gossip/design/exceptions.md and
// gossip/docs/guarantees.md.
//
// The workload uses all data types of package model, with TTLs, map writes that keep an expiry
// time, truncated logs, and keys that are written again after a delete or an expiry. The profiles
// combine it with partitions, pauses, crashes, departures, joins, Retire, ExcludeAfter, stream
// clients, relays, one wrong clock, and one lost disk. Most runs collect tombstones while a node is
// away. The reserve of tombstones has its default size, is tiny, or is off, depending on the seed.
//
// The oracle reads the nodes twice per simulated second. The rules miss a deleted value that comes
// back only for a while, and collection that stalls only while a node is away. The recovery scripts
// and the other swarms cover those.
//
// # Sparse links
//
// TestStrictSwarm has up to seven servers, which form a full mesh. TestSparseSwarm has 18 to 21, so
// that nodes with the default Config.Mesh have a few links each, and relay updates along trees. It
// has no clients. Besides random faults, each of its runs has these episodes, in a random order:
//
//   - A host goes silent while other nodes write. Its links stay open, and the failure detector may
//     take seconds to report it. It later resumes, or restarts without the messages sent to it.
//   - A writer leaves without a handoff.
//   - All nodes crash or leave, and then restart.
//
// A run fails if it misses one of them, or if its nodes neither relay updates nor prune links.
//
// # Late writes
//
// In the profile "late_writes", nodes also delete the keys of a map whose last write they lack,
// because its writer is away. The first rule requires that such a delete wins, however long the
// absence lasts. The reserve has its default size, and no node is retired, is excluded by force, or
// loses its disk. With the smallest DeadMargin, only keys that existed before the first fault are
// deleted in this way.
//
// In the profile "long_absence", one node stays away under the same conditions. The others are
// deployed meanwhile, and it may restart, or return too briefly to deliver its writes. The keys
// that existed when it went away are spread over up to 60 maps. Any node changes them, whatever it
// shows: it overwrites a key, deletes it, revokes it through a short TTL, deletes it and then
// writes it with a TTL, or renews such a value. The later change must win, even once it has
// expired.
//
// # Vanishing servers
//
// In the profile "vanishing", the servers first diverge: new ones start behind a partition, or
// replace the whole cluster after an outage, or some are away for longer than RemoveAfter. The
// network then heals, and up to all servers but one crash, usually at a random event of the first
// resyncs. No node uses Retire or ExcludeAfter. Besides the second and third rules:
//
//   - Each survivor is clean, and Confirm succeeds on it, within RemoveAfter plus 20 seconds.
//   - The survivors show the same values.
//   - If a survivor shows a value although it has seen the version that removed it, Engine.Debt
//     covers that version.
//   - If the survivors have a majority, they collect all tombstones outside the reserve.
//
// For these rules, the oracle also reads the engines. In some runs, one server then returns, and
// the same rules apply. In half of the runs, all return in the end, and no debt may remain.
//
// # Confirm
//
// Some writers call Confirm with Live, under all faults. Right after the event that lets a call
// succeed, the oracle requires that:
//
//   - The caller is synced.
//   - The caller's writes show on each running member that the simulated failure detector has
//     reported to it as alive, unless the member has restarted since the caller last heard from it.
//   - The caller is not alone among failed members that lack the writes. During the first
//     partition, when the faults show which members cannot have been excluded, the caller is not
//     on a side without a majority.
//
// Once the faults have ended, Confirm must succeed on every node, in some runs while crashed nodes
// stay down. In the profile "replacements", they remain members and come to outnumber the others.
//
// # Uncertain results
//
// The oracle accepts a range of results in these cases:
//
//   - A TTL ends within clock.Tolerance of its time. The error of a wrong clock widens that range
//     for its own node's writes. A process whose clock was fast may hide any value that much early
//     ("Clocks", and the condition of "Expiry").
//   - While a member's clock is wrong, another member may start a TTL by that clock if it is fast
//     ("Exceptions for clocks"). No clock may shorten the TTLs of other writers.
//   - If a lost disk held a change that no other node was seen to have, the nodes need only agree
//     on that key (W1, D2, D3).
//   - Truncate may delete the old events of other nodes ("No cleanup by a minority", "With
//     ExcludeAfter"). All nodes must then do as the caller did.
//   - The second rule leaves out presence, which is hidden while its writer is unreachable
//     ("Presence"), and keys whose timestamps may be corrected (C1).
//   - Other nodes may hide or delete a confirmed presence value if its writer has been unreachable
//     ("Presence values").
//
// # Limits of the scenarios
//
//   - The last rule applies only if no clock was wrong ("After a write from the future").
//   - The first rule applies only if every node returns. At most one disk is lost (W1, D2).
//   - Apart from "late_writes" and "long_absence", a node changes an existing key only if it shows
//     the key's last change (D5).
//   - A node that may lack a key's last change writes it with a TTL only if no earlier write lasts
//     longer, or if the value that it replaces lasts longer or has itself shortened the key's life
//     ("Exceptions for deletes").
//   - One clock is set wrong, once, and is corrected before the final check ("Clocks", D10). No
//     other node changes a key after that clock's node has (D5). In such a run, a deleted or
//     expired key is written again only by the node that changed it last ("Clock tolerance").
//   - If such a run has TTLs, two servers with right clocks keep running, and the node with the
//     wrong clock does not call Retire. If there are clients, that node is a client, and only
//     servers use ExcludeAfter. If there are none, no node uses ExcludeAfter ("Exceptions for
//     clocks", C4). Without TTLs, other nodes may adopt the wrong time, so only the creator of a
//     key changes it ("Clock tolerance").
//   - In a run with TTLs, a fast client does not restart while it is offline if the servers may
//     have excluded each other by force ("Exceptions for clocks").
//   - In a run with TTLs, a process that has received no updates restarts if its clock is set back
//     ("Clocks", for a node that is alone).
//   - Confirm must succeed while crashed nodes stay down only if some running server has finished
//     its initial sync (the comments on gossip.Live and on Engine.Synced).
//   - Runs with clients have no presence types, because a node shows only the presence of its own
//     members ("Presence").
package strict
