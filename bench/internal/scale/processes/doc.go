// Package processes implements the scale subcommand, which runs each node in its own process, and
// compares the cost of membership with plain memberlist's. The kernel counts all costs, so every
// system is measured in the same way.
//
// The node in node/scuttlebutt has the default configuration and an empty Map. The one in
// node/memberlist uses DefaultLANConfig, and keeps its tag in the node's metadata. Both join
// through the first node (the seed), log nothing, and inherit no environment variables, such as
// GOGC.
//
// # Phases
//
// By default, each system is measured in two clusters, one with an encryption key and one without.
// Each cluster goes through the selected -phases in this order:
//
//   - start: The nodes start at -rate per second, each with a tag if you pass -tags.
//   - idle: After -settle, the cluster is measured for -rest.
//   - restart: Up to ten nodes other than the seed are killed, one every 2 s. Each returns at once
//     with the same name and address, and a new tag. This phase needs -tags.
//   - tail: The work that the restarts have left for later. See "Leftovers" below.
//   - starve: Eight busy processes per core run for -overload (30 s by default), while the nodes
//     have the lowest priority. This phase runs only if you name it or pass -overload. Don't run it
//     under nice.
//   - deploy: After -settle, up to ten nodes other than the seed call Leave, one every 2 s. When
//     one has exited, a node with a new name and address replaces it.
//   - rollout: Like deploy, but all nodes are replaced, beginning with the seed. See "Leftovers".
//   - deletes: One node deletes a key every 2 s. After -settle, the cluster is measured for -load
//     (a minute by default). memberlist has no data, and skips this phase.
//   - silence: Nodes write ten keys per second in total. After -settle, one host goes silent for
//     every 15 s of -load. memberlist writes nothing, so compare only its time to detect the loss.
//
// The tail and the last four phases run only if you name them. The start always runs, but has a row
// only if it is selected. A line on standard error gives each phase's main figures as soon as it
// ends.
//
// # Figures
//
// Costs cover a fixed window: the scheduled length of the action plus -window, however soon the
// cluster settles. For deletes and silence, the window is -load. A phase lasts until the window is
// over and all nodes have known each other for -hold. If they don't know each other within -timeout
// after the action, the result is "not in N s", and the cluster's later phases are skipped.
//
//   - Action: How long the action took. On a saturated machine, starts fall behind their schedule.
//   - All known: From the end of the action until every node lists every node as alive or suspect,
//     with its current tag, for the rest of the phase. Nodes that have left or gone silent must not
//     be listed as either, so for silence this is the time to detect the last loss.
//   - CPU: The kernel's count of user and system time for all node processes, including their
//     startup.
//   - Final CPU: The percentage of a core that each node uses, averaged over the last 5 s of the
//     phase. If it is far above the idle figure, the cluster is still busy.
//   - Bytes, packets: The counters of the loopback interface. Unlike the other traffic figures,
//     they include IP, UDP, and TCP headers, and TCP control packets.
//   - Connections: The kernel's count of TCP connection attempts, including refused ones.
//   - False failures: How often any node dropped a running process from its live members, during
//     the whole phase. "Accused" counts the distinct members that were dropped.
//
// Nodes write their membership events to a pipe, with timestamps, at most four times per second. A
// starved node's MemberEvents may skip a brief failure, which memberlist would report.
//
// Each cluster has its own network namespace if the command runs as root or under unshare -r.
// Otherwise the traffic includes that of other programs, and the output says so. Each figure comes
// from one run, so repeat the command before you trust a small difference.
//
// # Leftovers
//
// A process that ends leaves a vector entry and a tag behind, and a large cluster collects those
// minutes later. So the windows of tail and rollout are not fixed. Ten nodes call Status twice per
// second. Once they have no leftovers, the window lasts for another -window. The tail's window
// begins where that of the restarts ends, so their sum is the whole cost. memberlist has nothing to
// collect: it skips the tail, and its rollout has a fixed window.
//
// These windows differ between systems, and much of them is idle. Compare the excess, which is the
// cost minus the cost of idling for the same time. The latter is scaled up from the idle phase, so
// a longer -rest makes it more exact. "Collected by" counts from the start of the window. The nodes
// are first asked when they have known each other for -hold, and the fixed part of the window is
// over.
//
// # Steady deletes
//
// The keys are written before the phase, so the traffic is that of the deletes, their collection,
// and an idle cluster. "Bytes/s per node" is the window's traffic, with headers.
//
// A tombstone waits from its delete until a node collects it. Ten nodes observe this by calling
// Status twice per second. The mean and the longest wait cover those nodes, and the deletes in the
// window. After the window, the command waits up to -timeout for the remaining tombstones. One that
// is never collected counts with its age at that time.
//
// # Silent hosts
//
// A host goes silent when its process gets SIGSTOP, and it never returns. Its connections stay
// open, and it answers nothing. Unlike after a power failure, the kernel still accepts connections
// and acknowledges TCP segments. The silent nodes never include the seed. The others are healthy,
// and up to 30 of them take turns writing new keys. The writes during -settle build the broadcast
// trees, and are not counted.
//
// A write's delay runs from when the command asks for it until a watch on every healthy node has
// seen it. A write is late if that takes over 500 ms. Late writes that were made over 4 s after the
// latest loss show that the cluster had not yet routed around the host. A write that has not
// arrived -timeout after the phase counts with its age at that time.
//
// The number of late writes depends on the silent host's place in the trees, so it varies between
// runs. A median delay near 500 ms means that the machine is saturated. The CPU time includes the
// watches.
package processes
