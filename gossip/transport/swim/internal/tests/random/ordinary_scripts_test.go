//go:build long

package random

import (
	"context"
	"errors"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// An ordinaryScript is a fixed history for TestOrdinaryUse.
type ordinaryScript struct {
	name  string
	setup setup
	play  func(*operator)
}

// ordinaryScripts are the outages that TestOrdinaryUse plays by default.
var ordinaryScripts = []ordinaryScript{
	{"rollout without DNS", setup{size: 3, hasService: true, autoscaled: true}, playRolloutWithoutDNS},
	{"rollout with wrong names", setup{size: 3, hasService: true, autoscaled: true}, playRollout(wrongNames)},
	{"rollout with wrong port", setup{size: 3, hasService: true, autoscaled: true}, playRollout(wrongPort)},
	{"rollout with wrong key", setup{size: 3, hasService: true, autoscaled: true}, playRolloutWithWrongKey},
	{"rollout with refusals", setup{size: 3, hasService: true, autoscaled: true}, playRollout(fenced)},
	{"new node restarts", setup{size: 3, stored: true}, playNewRestart},
	{"stored node restarts", setup{size: 3, stored: true}, playStoredRestart},
	{"dead voter", setup{size: 3, hasService: true}, playDeadVoter},
	{"dead member on each side", setup{size: 4, hasService: true}, playDeadMembers},
	{"both sides collect", setup{size: 16, hasService: true}, playMerge},
	{"dead voter after both collect", setup{size: 3, hasService: true}, playMergeWithDeadVoter},
	{"server leaves for weeks", setup{size: 3, stored: true}, playWeeksAway},
	{"shutdowns with one directory", setup{size: 4, someStored: 1, hasService: true}, playShutdowns},
}

// absenceScripts take their place with -absences.
var absenceScripts = []ordinaryScript{
	{"revocations", setup{size: 3, hasService: true}, playRevocations},
	{"brief return", setup{size: 3, hasService: true}, playBriefReturn},
	{"turnover between deploys", setup{size: 3, hasService: true}, playTurnover},
	{"deploys with many spaces", setup{size: 3, hasService: true, autoscaled: true, spaces: manySpaces}, playManySpaces},
}

// playRollout returns a script that tries to replace all servers with a bad release. The data must
// be whole after the repair.
func playRollout(r release) func(*operator) {
	return func(op *operator) {
		op.setRelease(r)
		op.rollOut(op.in(serving))
		op.recover()

		for key, e := range op.oracle.entries {
			if e.mayBeLost {
				op.oracle.failf(lostWrite, "the rollout has erased %s", key)
			}
		}
	}
}

func playRolloutWithoutDNS(op *operator) {
	op.setDNSFails(true)
	playRollout(goodRelease)(op)
}

// The new servers outnumber the old ones, so only the rejected key keeps them from founding a
// cluster.
func playRolloutWithWrongKey(op *operator) {
	op.setRelease(wrongKey)
	for range op.size + 1 {
		op.start(op.addMachine(false))
	}
	playRollout(wrongKey)(op)
}

// startCutOff starts new servers behind the partition. With a service, they find each other.
func (op *operator) startCutOff(count int) (started []*server) {
	for range count {
		started = append(started, op.start(op.addMachine(true))...)
	}
	op.awaitSync(started...)
	return started
}

// A new server reaches no seed. A restart does not make its empty directory pass as stored data.
func playNewRestart(op *operator) {
	s := op.startCutOff(1)[0]
	op.leave(s)
	op.awaitSync(op.start(s.machine)...)
	op.recover()
}

// A server continues with its stored data behind a partition. Each side deletes keys that it has
// never seen.
func playStoredRestart(op *operator) {
	s := op.servers[2]
	op.crash(s, false)
	op.partition(s.machine)
	if !op.awaitSync(op.start(s.machine)...) {
		op.oracle.failf(stalledCall, "%s does not continue with its stored data", s)
	}
	op.wait(45 * time.Second)
	op.recover()
}

// Two new servers wait behind a partition. One is down when it ends.
func playDeadVoter(op *operator) {
	waiting := op.startCutOff(2)
	op.mergeWithout(waiting[1])
	op.expectNoStall()
}

// The cluster has lost a server too.
func playDeadMembers(op *operator) {
	waiting := op.startCutOff(3)
	op.mergeWithout(op.servers[3], waiting[1])
	op.expectNoStall()
}

// expectNoStall checks that the calls between two old servers succeed without any Retire.
func (op *operator) expectNoStall() {
	writer, reader := op.servers[0], op.servers[1]
	if err := op.confirmAndAwait(writer, reader); err != nil {
		op.oracle.failf(stalledCall, "after the partition: %q", err)
	}
	op.recover()
}

// A program writes without waiting for the sync. Its node frees the expired values while it is
// alone, so all servers must compare their data.
func playMerge(op *operator) {
	op.setDNSFails(true)
	s := op.start(op.addMachine(false))[0]
	op.awaitStart(s)
	op.client.burst(s)
	op.wait(time.Minute)

	op.setDNSFails(false)
	op.awaitSync(s)
	op.wait(2 * callTimeout)
	op.recover()
}

// One of two new servers is down during such a merge. The others must recover without Retire.
func playMergeWithDeadVoter(op *operator) {
	waiting := op.startCutOff(2)
	op.collectUnsynced(waiting)
	op.mergeWithout(waiting[1])
	op.expectNoStall()
}

// A server leaves, restarts alone, and returns after weeks. The others revoke a row that it has
// renewed.
func playWeeksAway(op *operator) {
	op.createBatch(4, 0)
	op.beginAbsence()
	op.changeRows(func() {
		op.leaveAndRestartAway(op.servers[2])
		op.renewBatch()
		op.fillMargin()
		op.endBatch(op.servers[0], 1, rowChange{value: "revoked", ttl: 10 * time.Second})
		op.wait(30 * time.Second)
	})
	op.shutDown(maxShutdown)
	op.idle(minIdle)
	op.endAbsence()
}

// awayWithBatch creates a batch, and cuts off a server, which then renews some of the rows.
func (op *operator) awayWithBatch(count, keySize int) {
	op.createBatch(count, keySize)
	op.beginAbsence()
	op.cutOffRunning(op.servers[2])
	op.wait(20 * time.Second) // the others notice the failure
	op.renewBatch()
}

// The near side shortens the lives of renewed rows in each way, and deploys while they expire.
func playRevocations(op *operator) {
	op.awayWithBatch(12, 0)
	s := op.servers[0]
	renewed := op.batch.rows[0]
	op.endBatch(s, 2, rowChange{value: "revoked", ttl: 10 * time.Second})
	op.endBatch(s, 1, rowChange{value: "deleted", ttl: 10 * time.Second, deletesFirst: true})
	op.client.writeRowsOn(op.servers[1], rowChange{value: "renewed", ttl: maxShortTTL}, renewed)
	op.deployNear()
	op.idle(minIdle)
	op.endAbsence()
}

// The near side deletes nearly all of its data. The absent server then returns, but delivers
// nothing.
func playBriefReturn(op *operator) {
	op.awayWithBatch(40, longKeySize)
	op.endBatch(op.servers[0], 40, rowChange{})
	op.idle(minIdle)
	op.healBriefly(0)
	op.idle(time.Minute)
	op.endAbsence()
}

// The near side replaces all rows three times. After a deploy, no server can tell which rows the
// absent one has seen.
func playTurnover(op *operator) {
	const count = 15
	op.awayWithBatch(count, longKeySize)
	for range 3 {
		s := op.client.pickOnSide(false)
		op.endBatch(s, count, rowChange{})
		op.extendBatch(s, count)
		op.deployNear()
	}
	op.idle(minIdle)
	op.endAbsence()
}

// Each of many short-lived servers deletes one row in every space.
func playManySpaces(op *operator) {
	const servers = 10
	op.awayWithBatch(servers*op.spaces, 0)
	for range servers {
		s := op.servingOn(false)[0] // the oldest
		op.endBatch(s, op.spaces, rowChange{})
		op.replace(s)
	}
	op.idle(minIdle)
	op.endAbsence()
}

// The cluster shuts down repeatedly. Most servers are in memory, so they must rely on the stored
// one.
func playShutdowns(op *operator) {
	for range 6 {
		op.playShutdown()
	}
}

// mergeWithout crashes servers for good, and then ends the partition.
func (op *operator) mergeWithout(dead ...*server) {
	for _, s := range dead {
		op.crash(s, true)
		s.machine.gone = true
		op.oracle.discard(s.machine, true)
	}
	op.wait(time.Minute)
	op.heal()
	op.wait(time.Minute)
}

// confirmAndAwait makes a write, waits until a majority has it, and waits for it on the reader.
func (op *operator) confirmAndAwait(writer, reader *server) error {
	op.client.set(writer, op.client.newKey("k"))
	token := writer.node.Token()
	return op.call(2*callTimeout, func(context.Context) error {
		return errors.Join(confirm(writer, gossip.Majority), await(reader, token))
	})
}
