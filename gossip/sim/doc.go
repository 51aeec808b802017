// Package sim runs many engines (package gossip/engine) as one program, over a virtual
// network and a virtual clock. Minutes of a cluster take milliseconds, any fault can come
// at any moment, and the same seed gives the same run, byte for byte. The engines are
// those of production; sockets, locks, goroutines and waiting are missing.
//
// Use it to find out whether the engine keeps its promises, or whether your own model
// does on top of it, and to measure.
//
//	s, err := sim.New(sim.Config{Seed: 1, Nodes: 5, Models: newCarts})
//	s.Load(sim.Load{Rate: 20, Until: 10 * time.Second, Draft: fill})
//	s.At(3*time.Second, func() { s.Cut(sim.Isolate("n2")) })
//	s.At(8*time.Second, s.Heal)
//	if err := s.Run(10 * time.Second); err != nil {
//		t.Fatal(err) // what was violated, where, when, and the seed
//	}
//	_, err = s.Converge(0) // and now all agree, in time
//
// # Your own model
//
// Config.Models makes the models of one life of a node, fresh ones at each call:
// any [model.Model] will do. What is a [model.Handle] is bound to its node; its
// methods write there, at the virtual time, and a watch moves the simulation on
// while it waits. Others are written to with [Sim.Write]. [Node.Model] returns what
// Models made, to look at.
//
// The checks work with any model. A probe between engine and model sees what the engine
// tells the model, so it is known what each node retains. An oracle, models of its own
// from Config.Models, is given every update that a node's vector covers, superseded ones
// included. A clean node, one that misses nothing up to its vector, must retain exactly
// what the oracle does. Equal sets then show equal values, if the model keeps the laws;
// package model/modeltest tests whether it does.
//
// # Faults
//
// [Link] says what the network does to messages: delays of some distribution, loss,
// duplicates, and messages that are seconds late; SetLink changes it. [Sim.Cut] cuts the
// network: [Halves], [Isolate], [OneWay], or any function. [Sim.Replay] brings messages
// of the past once more, [Sim.Send] what no engine sent.
//
// Nodes [Sim.Join], [Sim.Leave], [Sim.Crash], [Sim.Restart] with or without their state,
// [Sim.Pause], are replaced ([Node.Replace]), and have their clocks set ([Node.SetClock]). With Config.Live nodes have links for
// live updates, which cuts and crashes break, and [Sim.Snap].
//
// Membership is perfect, unless one node forgets another ([Sim.Forget]). A cut makes nodes take each
// other for failed only if Config.Detect is set.
//
// # What is checked
//
// After each event, of the node that it touched (Config.Check):
//
//	I1    the vector grows
//	I2    one dot has one content, everywhere
//	I3    a clean node retains what the oracle does
//	I4    clean nodes with equal vectors have equal state hashes
//	I5    behind an open hole the horizon covers what its sender knew
//	I6    a tombstone is collected only when all members know it
//	I7    a value does not come back after a node that had seen it has deleted it
//	I8    an applied batch starts at or before what was known
//	I9    nothing retained supersedes anything else, and all of engine.Check
//	I11   no message is over its limit
//	I13   a message that brings nothing new changes nothing
//	I16   no live message raises a horizon above what is known
//	I17   of a replica that has vanished no member retains anything, and all know the same of it
//	I18   nothing is taken for damaged that is not
//	I19   a node discards a value only if an update supersedes it, or it is issued again
//	Deps  what an update builds on was known before
//	HLC   a write is later than all that its writer knew
//
// For I7 and I19 the checker keeps its own ledger of what each incarnation has known and discarded.
//
// # Exceptions
//
// Incarnations end, and some of their updates may be lost with them, so the checks have exceptions. An
// update is withdrawn if a node has removed it although nothing superseded it. That happens to a late
// update of a vanished replica, and to one that its writer issues again. An update is stranded if its
// writer is gone, and a node that was waiting for it has stopped waiting.
//
//	I1      A vector may fall when updates are withdrawn.
//	I3      An unsure node is not compared, because it may retain dead updates or lack live ones.
//	        A node that is behind may differ by what an update within its horizon supersedes.
//	I3, I4  Withdrawn or stranded update: what it superseded may be missing or not, because only
//	        some nodes saw it. [1]
//	        Late write: a node may show a write that is older than a collected delete, if the
//	        deleter had not seen it. No tombstone is left to hide it.
//	I5      The horizon need not cover a replica that has vanished at the sender or the receiver.
//	        Messages leave such replicas out, and nobody waits for their updates.
//	I6      A failed member need not know a tombstone that is RemoveAfter old. It resyncs when it
//	        returns. [2]
//	        A member need not know a tombstone if it started after that was written, if it has
//	        left or was declared lost, or if the tombstone is withdrawn. Nobody waits for those.
//	        Tombstones that a node drops because of a message are checked only at their collector.
//	I7      A delete does not count if it is withdrawn, or if a withdrawn or stranded update
//	        superseded it. Some nodes may never get it then.
//	        Forgotten delete: after a node or its state was lost, or across streams, no live peer
//	        knows of the delete any more. A partition alone is no excuse. [3]
//	        Orphaned delete: it was collected by members that had neither the deleted value nor
//	        the deleter, so their accounted vectors do not cover the value. [4]
//	        Earlier release: in a mixed cluster, a value may come back once any node has concluded
//	        a survey, because earlier releases give no verdicts. The swarms of recovery leave such
//	        releases out, since a node also takes values back from a clean peer there. [5]
//	I17     A member has not agreed that a replica may vanish if nobody has heard of its present
//	        incarnation, or if it got more of the replica since. It resyncs.
//	        Nodes may know different amounts of a vanished replica if all that knew of its
//	        vanishing have stopped, or restarted from older copies of their disks.
//	I19     Vanished replica: a write may be lost if no majority of the running nodes had it when
//	        its replica vanished. The other nodes ignore that replica from then on. [6]
//	        A withdrawn value counts as a superseder once a node was lost, because the value that
//	        it overwrote may have no holder left.
//	Deps    An update of an incarnation that has ended may be lost, so it is awaited for a Timeout
//	        only, and not at all if it came after the final version.
//	HLC     A node need not have seen a clock that was too far ahead to be believed. An update that
//	        is issued again with a corrected time need not follow its writer's earlier ones.
//
// Mutants show that the checks still find faults despite the numbered exceptions:
//
//	[1]  "no horizon" in TestSwarmFindsWeakEngines
//	[2]  "collection after a grace period" in TestSwarmFindsWeakEngines
//	[3]  "reset of all replicas, after a loss" in TestDeletedValueReturnsWithout
//	[4]  "majority" in TestDeletedValueReturnsWithout
//	[5]  "no accounted vector" in TestSwarmFindsWeakEngines
//	[6]  "needs no majority" in TestMinorityKeepsWritesOfMajority
//
// # Other checks
//
// [Sim.Converge] demands I10: all nodes agree in time. Two more invariants are checked by
// tests: I12, that sharing conserves the sum of rates, in package flowcontrol; and I14,
// that restarts leave nothing behind, in this one.
//
// engine.Check looks at everything that a node retains. So a node that retains much is
// checked that way after some of its events only, and an event costs about the same. All
// that was ever written is kept, to compare with. Both end with Config.Check set to Off,
// which is for figures.
//
// # Replaying a seed
//
// What happens depends on the Config and the calls alone, time and chance included,
// in the same version of the code. A [Violation] names its seed. Run that again with
// Config.Trace set, and look at what came before; [Sim.At] stops at any moment of it.
// Draw what your own functions do at random from [Sim.Rand], or from the generator
// that they are given.
//
// The package's own swarm draws everything, from the size of messages to the faults,
// from a seed. It prints what replays a failure:
//
//	go test ./gossip/sim -run 'TestSwarm$' -first 17 -seeds 1 -trace
//
// Two others do the same with the models of package model, TestSwarmOfModels with each
// of them and TestSwarmOfAllModels with all on 20 nodes; -model-seeds says how long.
//
// TestSwarmOfRecovery runs long, shifting partitions, orderly restarts in any order, and churn under
// unique names; -recovery-seeds says how long. Package gossip/engine/internal/spec checks the same
// design exhaustively, on a small model that shares no code with the engine.
//
// Mutants and regressions keep their seeds in testdata/seeds.json. A change to the engine can make a
// seed miss its scenario; this command finds new ones:
//
//	go test -tags long ./gossip/sim -run 'TestRegressions|TestSwarmFinds' -update
//
// [Sim.Counts] tells how often rare things happened; a swarm in which one of them
// never did has tested less than it seems to.
//
// # Figures
//
// With Config.Uniform a node knows one peer at a time, drawn anew for each round, as
// in the paper; 10,000 nodes are no problem then. [CountUpdates] lets budgets count
// updates, and hands messages over without encoding them. [Precise] is what the
// paper compares scuttlebutt with. Set Check to Off and Remember to -1.
package sim
