// Package engine implements a node's replication protocol as a deterministic state machine. It covers
// scuttlebutt reconciliation, live updates, repair, and tombstone collection. This package is an
// implementation detail: its API stays compatible, but applications should not need it.
//
// Most programs should use package gossip, which runs an engine with sockets, timers, and a disk.
// Use this package to drive the protocol yourself, as the simulator in package sim does.
//
// The engine does no I/O, starts no goroutines, and reads no clock. The caller passes in the time
// and an input, and carries out the returned [Output]. The same calls with the same random seed
// produce the same output, byte for byte.
//
//   - [Engine.Write] applies a local write.
//   - [Engine.Step] handles a message from a peer.
//   - [Engine.Tick] runs the timers, and starts gossip rounds. Call it at [Engine.Next] or later.
//   - [Engine.Feed] produces live updates for links. Call it when Output.Fresh is set, or when a
//     link can take more.
//
// This example creates an engine, and starts a round with one peer:
//
//	codec := wire.New("demo")
//	e, err := engine.New(time.Now(), engine.Config{
//		Self:    clock.Replica{Node: "a", Epoch: 1},
//		Cluster: "demo",
//		Codec:   codec,
//		Rand:    rand.New(rand.NewSource(1)),
//	})
//	if err != nil {
//		return err
//	}
//	e.SetPeer(time.Now(), "b", engine.PeerAlive)
//
//	time.Sleep(time.Until(e.Next()))
//	for _, env := range e.Tick(time.Now()).Send {
//		send(env.To, codec.Encode(env.Message)) // the peer decodes it and calls Step
//	}
//
// An [Engine] is not safe for concurrent use, apart from the read-only methods that its comment lists.
//
// # Terms
//
// A replica is one incarnation of a node. It numbers its updates 1, 2, 3, and so on. Each update
// belongs to a space, whose [model.Model] decides which updates supersede which. For each replica,
// the engine keeps a log of the updates that it retains, and these versions:
//
//   - The vector V: every update up to here was applied, superseded, or collected.
//   - The horizon H: updates up to here may be needed to explain the holes in applied batches.
//   - The floor: a missing version up to here may be a collected tombstone.
//   - The accounted vector A: an update up to here that is not retained is dead.
//
// A node needs a resync if it may retain a dead update or lack a live one. It is clean if it needs
// none and V covers H. Its state is then exactly the result of all updates up to V. Otherwise it is
// dirty.
//
// # Further reading
//
// The manual describes the [Protocol], [Tombstone collection], [Repair and recovery], and the
// engine's [Architecture]. Comments cite [Rules and invariants] by number, as in R4 or I7.
//
// "Paper" refers to van Renesse, Dumitriu, Gough, and Thomas, "Efficient Reconciliation and Flow
// Control for Anti-Entropy Protocols" (LADIS 2008).
//
// [Protocol]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/protocol.md
// [Tombstone collection]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/tombstone-gc.md
// [Repair and recovery]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/tombstone-gc.md#repair
// [Architecture]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/architecture.md
// [Rules and invariants]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/protocol.md#rules
package engine
