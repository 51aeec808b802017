//go:build long

package random

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// ordinaryScripts are the outages that TestOrdinaryUse always plays.
var ordinaryScripts = []struct {
	name  string
	setup setup
	play  func(*operator)
}{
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
	{"dead voter after both collect", setup{size: 3, hasService: true}, playBlockedMerge},
	{"server leaves for weeks", setup{size: 3, stored: true}, playWeeksAway},
	{"shutdowns with one directory", setup{size: 4, someStored: 1, hasService: true}, playShutdowns},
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

// expectNoStall checks that the calls between two old servers succeed without any Retire. Servers
// that were never ready got no writes, so they have collected nothing.
func (op *operator) expectNoStall() {
	writer, reader := op.servers[0], op.servers[1]
	if err := op.confirmAndAwait(writer, reader); err != nil {
		op.oracle.failf(stalledCall, "after the partition: %q", err)
	}
	if lines := writer.log.Lines(blockedWarning); len(lines) > 0 {
		op.oracle.failf(stalledCall, "%s logs %q, want no such warning", writer, lines)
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

// One of two new servers is down during such a merge. The calls between two old servers must stall
// with errors that name it, and retiring it must end the stall.
func playBlockedMerge(op *operator) {
	waiting := op.startCutOff(2)
	op.client.burst(waiting[0])

	// Without further writes on this side, some merges end without a stall.
	for range 60 {
		op.client.set(waiting[0], op.client.newKey("k"))
		op.client.setTTL(waiting[1], "token")
		op.wait(time.Second)
	}
	dead := waiting[1]
	op.mergeWithout(dead)

	writer, reader := op.servers[0], op.servers[1]
	if err := op.confirmAndAwait(writer, reader); err == nil || !namesRemedy(err.Error(), dead) {
		op.oracle.failf(stalledCall, "with %v down, the calls return %v, want errors that name it and Retire", dead, err)
	}
	if lines := writer.log.Lines(blockedWarning); len(lines) != 1 || !namesRemedy(lines[0], dead) {
		op.oracle.failf(stalledCall, "with %v down, %s logs %q, want one warning that names it and Retire", dead, writer, lines)
	}

	if err := writer.node.Retire(op.t.Context(), dead.machine.name); err != nil {
		op.oracle.failf(failedCall, "Retire: %v", err)
	}
	if err := op.confirmAndAwait(writer, reader); err != nil {
		op.oracle.failf(stalledCall, "after Retire: %q", err)
	}
	op.recover()
}

// A server leaves, restarts alone, and returns after weeks.
func playWeeksAway(op *operator) {
	op.beginAbsence()
	op.changeRows(func() {
		op.leaveAndRestartAway(op.servers[2])
		op.fillMargin()
		op.wait(30 * time.Second)
	})
	op.shutDown(maxShutdown)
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

const blockedWarning = "Confirm and Await must wait"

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

// namesRemedy reports whether each line of a text names a server and Retire.
func namesRemedy(text string, s *server) bool {
	for line := range strings.Lines(text) {
		_, advice, _ := strings.Cut(line, "unreachable")
		if !strings.Contains(advice, s.machine.name) || !strings.Contains(advice, "Retire") {
			return false
		}
	}
	return true
}
