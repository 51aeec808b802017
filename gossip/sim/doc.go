// Package sim is a deterministic simulator for clusters of replication engines. It runs the production
// code of package [engine] on a virtual network and clock, without sockets, goroutines, or waiting. It
// injects faults, and checks the protocol's invariants after every event. The same seed and the same
// calls always produce the same run.
//
// This package is not stable: its API may change in any release.
//
// Use it to test the engine, to test your own [model.Model] under faults, or to measure the
// protocol. This example partitions one of five nodes while they all write:
//
//	s, err := sim.New(sim.Config{Seed: 1, Nodes: 5})
//	if err != nil {
//		t.Fatal(err)
//	}
//	s.Load(sim.Load{Rate: 20, Until: 10 * time.Second})
//	s.At(3*time.Second, func() { s.Cut(sim.Isolate("n2")) })
//	s.At(8*time.Second, s.Heal)
//	if err := s.Run(10 * time.Second); err != nil {
//		t.Fatal(err) // names the invariant, node, time, and seed
//	}
//	if _, err := s.Converge(0); err != nil {
//		t.Fatal(err) // for example, the nodes did not agree in time
//	}
//
// The main parts of the API are:
//
//   - Setup: [Config], whose Models field supplies your own models.
//   - Writes: [Sim.Load], [Sim.Write], and the methods of a model returned by [Node.Model].
//   - Network faults: [Link], [Sim.Cut], [Sim.Snap], and [Sim.Replay].
//   - Node faults: [Sim.Crash], [Sim.Restart], [Sim.Pause], [Node.SetClock], and [Disk].
//   - Running: [Sim.Run], [Sim.Until], and [Sim.Converge], which return a [*Violation] on failure.
//
// For measurements, set Config.Check to [Off] and Config.Remember to -1. Config.Uniform, [CountUpdates], and
// [Precise] reproduce the setup of the Scuttlebutt paper.
//
// [Simulator] in the manual describes the checks and their exceptions, and how to replay a
// failing seed. [Invariants] defines the numbered invariants.
//
// [Simulator]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/simulator.md
// [Invariants]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/protocol.md#invariants
package sim
