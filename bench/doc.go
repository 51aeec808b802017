// Command bench measures the engine, in the simulator and on real sockets.
//
//	go run ./bench paper                 # the paper's experiments, in the simulator: a few minutes
//	go run ./bench paper -quick          # a small version: within a minute, no figures
//	go run ./bench throttle              # flow control on real sockets: a minute
//	go run ./bench catchup -runs 5       # a new node fetches 100,000 keys, beside memberlist
//	go run ./bench latency -rate 16000   # how soon a write is visible on all of 8 nodes
//	go run ./bench maxrate               # how many writes per second 8 nodes carry: minutes
//	go run ./bench store                 # acknowledged writes with the state on disk, beside bbolt: a minute
//	go run ./bench confirm               # how long confirmed writes take, beside others: a minute
//	go run ./bench idle                  # what 8 nodes cost at rest: minutes
//	go run ./bench scale                 # what a node of a large cluster costs: five minutes
//	go run ./bench limit                 # what this machine can do at best
//	go run ./bench paper -h              # all flags
//
// Tables go to stdout, progress to stderr. Nothing else should run on the machine meanwhile.
//
// At the end of paper and throttle each target has a line: "pass" or "short", what came out,
// and what was wanted. Exit status: 0 whatever the targets, 1 when something went wrong, 2
// for a command line that makes no sense, 130 when interrupted.
//
// The paper is van Renesse, Dumitriu, Gough and Thomas, "Efficient Reconciliation and Flow
// Control for Anti-Entropy Protocols" (LADIS 2008).
//
// # paper
//
// Real engines (package gossip/engine) run in the simulator (gossip/sim), with virtual time
// and under the paper's assumptions:
//
//   - Every participant gossips once per second, at a moment of its own, with a partner
//     drawn at random. Quota also runs with the partners on which this engine's nodes agree.
//   - An exchange takes no time, and its budget counts updates.
//   - An update that was superseded is missed by nobody, so no state is ever inexact.
//
// The orders precise-newest and precise-oldest are simulated without engines: they need
// perfect clocks, and digests as large as the state.
//
// The experiments:
//
//   - Reconciliation (Paper §3): 128 participants with 64 keys each write once per second.
//     From 15 s on an exchange carries 100 updates per direction. From 25 to 75 s all write
//     twice as often, which is too much. From 120 s on nobody writes.
//   - The same with a skewed load: as many writes, by participants drawn with weight
//     1/rank. Light writers are the half that writes least.
//   - Flow control (Paper §4): 64 and 128 participants want to write more than they may.
//     From 90 s on an exchange carries half as much. AIMD is the paper's controller, Quota
//     this engine's default. Capacity is what exchanges carry at best (package flowcontrol).
//   - The same with 128 participants of which every second one wants little.
//   - Spread: how long one update takes to reach all of 10 to 10,000 nodes, with nothing
//     else to carry and a one-way delay of 5 ms.
//
// # What paper measures
//
// Everything is measured at the beginning of each second:
//
//	# stale         how many of the others' keys are older at a participant than at their
//	                owner, mean over participants
//	max staleness   how long ago the first write was that some participant has not seen,
//	                largest of all pairs
//	rate            τ, the updates per second that a participant may write, mean over them
//	steady          mean of 18 to 25 s
//	back to steady  when # stale has lost all but a twentieth of its rise to the peak
//	at 90 s         mean of the five seconds before the budget is halved
//	Jain's index    of the rates, smallest from 85 to 90 and from 150 to 180 s
//
// Staleness under flow control leaves out the 40 s after the halving, which have a row of
// their own.
//
// # Figures
//
// Each figure is written as SVG, PNG and CSV. They go to bench/figures in a checkout of this
// repository, else to the current directory; -out names another. The first column of a CSV
// is t in seconds, or the number of nodes for spread; then comes a column for each curve.
// The same -seed gives the same bytes, on any machine.
//
// # Where the figures differ from the published ones
//
//	                                      published   here
//	peaks of # stale                                  6 to 13 % lower
//	max staleness at 98 to 100 s, Depth   9 s         23 s
//	max staleness at 98 to 100 s, Breadth 60 s        37 s
//	back to steady, Depth                 100 s       103 s; within a tenth of it at 108 s
//
// An independent simulation came within 3 % of the peaks here, and has an even larger
// staleness for Depth. Why the paper's differs is not known. Nor does the paper say what
// "back to steady" means: the table has both readings.
//
// With a skewed load and Hybrid the worst staleness of light writers is a quarter of that with
// Depth: 0.21 to 0.26 over six seeds. The target is a quarter, so some seeds miss it.
//
// Partners matter more than orders and controllers. The largest staleness in seconds, at three
// quarters of the capacity:
//
//	partners   order            controller   64 nodes   128 nodes
//	agreed     Depth            Quota             5.8         6.6
//	random     Depth            Quota            10.1        11.9
//	random     Hybrid           Quota             9.9        11.8
//	random     Breadth          Quota             9.9        14.7
//	random     precise-oldest   even rate        11.5        13.8
//	target: ln N + 4                              8.2         8.9
//
// A participant that nobody draws for some seconds takes in 100 updates per second, while 150
// are written. Agreed partners give everybody two exchanges per round, which hardly ever bring
// anything twice. An even rate with random partners meets the target up to 55 % of the capacity.
//
// # throttle
//
// A cluster of real nodes (package gossip) runs on loopback sockets, in one process. Its
// budget is so small that exchanges are the limit, and not the processors. It runs twice:
//
//   - With flow control every node writes in a loop, as fast as it may.
//   - Without it nothing holds writers back, and memory would run out. So each node writes
//     -rate times per second, by default three times what exchanges carry.
//
// Every write has a key of its own, so no backlog is overwritten, and all data of a run is in
// memory: writes × nodes. Rounds come every -interval and carry everything; live updates are off.
//
// Each second has a line:
//
//   - the writes of a node: mean, lowest, highest, and Jain's index;
//   - how many updates a node lacks at the end of the second;
//   - the staleness of all pairs, sampled ten times.
//
// The first third of a run is for settling. The last third is compared with the second.
//
// # limit, catchup, latency, maxrate, idle
//
// These run clusters in one process, on loopback sockets without encryption. All nodes share
// the processors, so what is measured is the work per write, and not the network. Every record
// has a key of 20 bytes and a value of 100, random ones, which cannot be compressed.
//
// The systems take turns in each run, with the same code around them:
//
//	scuttlebutt       package gossip with its defaults
//	memberlist        hashicorp/memberlist with its defaults for local networks, and a map on
//	                  it: each write is a broadcast, which a node passes on if it was new;
//	                  an exchange of states carries the whole map, as msgpack
//	memberlist-tuned  the same without compression, gossip every 10 ms, encoded by hand
//
// memberlist sends a broadcast a few times, and does not learn whether it arrives. A write that
// misses a node waits for an exchange of states, by default every 30 s. Maps of more than
// 20 MiB it does not exchange.
//
// # catchup
//
// The new node is a member already, and has been sent no data. The clock starts with its first
// message, or its exchange of states. It stops when the node has n keys, which is checked
// every 0.2 ms. Afterwards all values are compared.
//
// # latency, maxrate
//
// Each measurement has a cluster of its own. All nodes write their keys in turn, each on its
// own clock: for 2 s that are not measured, or -duration if that is less, then for -duration.
//
// A time is from the moment before a write is handed over until all nodes show it, or a later
// write of that key. A write that is late, because an earlier one had to wait, counts from
// when it is handed over; "writes/s" shows whether all were written.
//
// One write in a hundred is followed, and at least a hundred per second where there are as
// many. They are taken from the nodes at different moments: what holds up one would hold up
// all. A node is looked at every 0.2 ms, later less often: after 5 % of the write's age, or of
// what the last look took. What is not visible at the end counts with its age.
//
// A cluster has converged if 2 s after the last write all nodes show every key's last value.
// maxrate looks for the largest rate at which that holds, and reports 0 if there is none. With
// -p99 the 99th percentile of the times must not be longer than that, either.
//
// With -tls nodes have certificates, and all that they send is encrypted. With -sign each node has a key,
// signs what it writes, and verifies what it gets.
//
// With -refuse-streams nodes have no connections from the moment at which they begin to
// replicate: everything comes by datagrams, in rounds. -loss is the part of them that is lost.
//
// # idle
//
// It fills the maps and waits until all nodes have everything, for 30 s at most. Then it
// leaves the cluster alone for 10 s, and measures.
//
// # Columns
//
// Bytes are those written to sockets, membership included, without headers of IP, UDP and TCP.
// Payload is without membership, and without what the transport adds. CPU is that of the
// process, the measuring included. Heap is the largest growth of all objects, garbage included.
// With -json there is one object for each result, null for what it does not measure.
//
// # store
//
// Each write sets one of 1,000 keys of a node that is alone, and its time ends when it is
// acknowledged. Writers that wait for the disk at the same time share a sync, so many of them get
// much more done than one. The disk itself is measured, too: written in a row, and by one writer that
// appends 150 bytes and syncs. Compare within one run only: a disk that others use is several times
// slower.
//
// A live update is timed from its write until a second node shows it.
//
// Then 16 writers fill a store with 1,000,000 keys, and the node starts with them. The time of a write
// counts as beside a snapshot if one was being written when it began or ended. The files may be in the
// system's cache when they are loaded.
//
// # confirm
//
// Each node has one writer, which waits for its write before it makes the next. So if confirming takes
// longer than the writers' pauses, there are fewer writes than -rate asks for. First no node has a store,
// then all have one, on the same disk: a majority on disks of their own is faster. With a token the time
// ends when the next node shows the write.
//
// # scale
//
// First come simulated clusters: an engine for each node, in virtual time. Two of the nodes know all
// others, and one write of 100 bytes of each. They have exchanges, encoded as on sockets, with nothing
// new, or after some others have written and only one of the two has heard of it. The other nodes know
// only that one, so that 10,000 of them fit into memory.
//
// These nodes have no links for live updates. CPU is that of both ends, with choosing a partner and
// collecting garbage. Heap is what a node needs for another one and its write.
//
// Next the whole simulated cluster runs, with links over which a message takes 0.5 ms. It is measured for 8 s
// each: at rest, with one writer, and while a tenth of the nodes write, each once a second. There is no
// membership protocol. Above 2,000 nodes there is not memory enough for all to know all. Then each knows only its
// neighbours and 20 writers at most, so the result shows how writes spread, not what a node needs.
//
// Then comes a cluster of real nodes in one process, without encryption. The first one starts, and then
// all others at once, which join it. Each writes once. After a time of rest, -rest, another one as long is
// measured: CPU and bytes as in the other tables, membership included. So are one
// writer and a tenth of the nodes. The time at rest still has lists of members, which nodes exchange after a start.
// Memory is that of objects in use and
// of stacks. Last, 20 writes are timed, one after the other, each from when it is handed over until all
// nodes show it. All nodes share the processors: with more than about 300 on two cores they may not find
// each other within a minute, and the command ends with an error.
package main
