// Package gossip replicates application state to every node of a cluster.
//
// Each node holds the whole state in memory, and reads and writes it locally. There is no leader
// and no quorum. Nodes keep working during a network partition, and converge when it heals. This
// suits small state that is needed everywhere, such as feature flags, routes, and presence.
//
// [Start] starts a node. [Node.Attach] binds a replicated data type from package [model] to a
// named part of the state, called a space:
//
//	node, err := gossip.Start(ctx, gossip.Config{
//		Name: "web-1",                         // stable, and unique in the cluster
//		Bind: "10.0.0.1:7946",                 // UDP and TCP
//		Join: []string{"gossip.example:7946"}, // seeds: nodes that may already be running
//	})
//	if err != nil {
//		return err
//	}
//	defer node.Close()
//
//	var flags model.Map[bool]
//	if err := node.Attach("flags", &flags); err != nil {
//		return err
//	}
//	if err := node.Synced(ctx); err != nil { // fetch the existing state
//		return err
//	}
//	if err := flags.Set(ctx, "new-search", true); err != nil {
//		return err
//	}
//	on, ok := flags.Get("new-search") // never waits for the network
//	fmt.Println(on, ok)
//
//	return node.Leave(ctx) // hand off the latest writes, then stop
//
// A write is visible immediately on the node that made it, and reaches the other nodes
// asynchronously. [Node.Confirm] waits until other nodes have it. [Node.Token] and [Node.Await] let a
// client read its own writes on another node.
//
// By default, nothing is stored on disk, and any process that can reach the port can join. Set
// Config.Dir to persist the state. Set Config.TLS or Config.Key to encrypt traffic and keep
// outsiders from joining.
//
// All methods of [Node], and of the data types in package model, are safe for concurrent use.
//
// # Manual
//
// The [manual] covers the rest. These pages are the most useful at first:
//
//   - [Getting started]: build a feature-flag service.
//   - [Consistency]: reads, confirmed writes, deletes, clocks, and expiry.
//   - [Guarantees]: what is promised, and the known exceptions.
//   - [Membership]: joining, leaving, restarts, node names, and key ownership.
//   - [Services]: requests between members, with [Node.Listen], [Node.Dial], and [Node.ReadyOwners].
//   - [Streams]: replication over any io.ReadWriter, with [Node.Sync].
//   - [Persistence], [Security], and [Monitoring]: running a cluster in production.
//   - [Errors] and [Limits]: reference tables.
//
// [manual]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/README.md
// [Getting started]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/getting-started.md
// [Consistency]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/consistency.md
// [Guarantees]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/guarantees.md
// [Membership]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/membership.md
// [Services]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/services.md
// [Streams]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/streams.md
// [Persistence]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/persistence.md
// [Security]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/security.md
// [Monitoring]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/monitoring.md
// [Errors]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/errors.md
// [Limits]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/limits.md
package gossip
