//go:build long

package random

import (
	"strings"
	"time"
)

// ordinaryScripts are the outages that TestOrdinaryUse always plays.
var ordinaryScripts = []struct {
	name  string
	setup setup
	play  func(*operator)
}{
	{"lone node deletes", setup{size: 3, discovers: true}, playLoneNode},
	{"lone node restarts", setup{size: 3, stored: true}, playLoneRestart},
	{"new node crashes", setup{size: 3, discovers: true}, playDeadStranger},
	{"both sides collect", setup{size: 16, discovers: true}, playMerge},
	{"dead voter", setup{size: 3, discovers: true}, playDeadVoter},
	{"dead member on each side", setup{size: 4, discovers: true}, playDeadMembers},
}

// startAlone starts a new server while discovery fails, and waits until it is synced.
func (op *operator) startAlone() *server {
	op.setDiscoveryFails(true)
	s := op.start(op.addMachine(false))[0]
	op.awaitSync(s)
	return s
}

// startCutOff starts a new server behind a partition, and waits until it is synced. With discovery,
// such servers find each other.
func (op *operator) startCutOff() *server {
	s := op.start(op.addMachine(true))[0]
	op.awaitSync(s)
	return s
}

// A new server deletes keys that it has never seen, long before it finds its cluster.
func playLoneNode(op *operator) {
	op.startAlone()
	op.wait(40 * time.Second)
	op.recover()
}

// The server still keeps those deletes after a restart.
func playLoneRestart(op *operator) {
	s := op.startCutOff()
	op.wait(10 * time.Second)
	op.leave(s)
	op.awaitSync(op.start(s.machine)...)
	op.wait(20 * time.Second)
	op.recover()
}

// Two new servers work behind a partition. One crashes, and the other then meets the cluster.
func playDeadStranger(op *operator) {
	op.startCutOff()
	second := op.startCutOff()
	op.wait(time.Minute)
	op.crash(second, true)
	op.wait(10 * time.Second)
	op.heal()
	op.wait(time.Minute)
	op.recover()
}

// A new server frees expired values while it is alone, so all servers must compare their data.
func playMerge(op *operator) {
	op.client.burst(op.startAlone())
	op.wait(20 * time.Second)
	op.setDiscoveryFails(false)
	op.wait(45 * time.Second)
	op.recover()
}

// One of two new servers is down during such a merge. It is still a voter.
func playDeadVoter(op *operator) {
	first, second := op.startCutOff(), op.startCutOff()
	op.client.burst(first)
	op.wait(time.Minute)
	op.mergeWithout(second)
}

// Each side has lost a server, and has excluded it. They are not voters, but still members.
func playDeadMembers(op *operator) {
	old := op.servers[3]
	first, second := op.startCutOff(), op.startCutOff()
	op.startCutOff()
	op.client.burst(first)
	op.wait(time.Minute)
	op.mergeWithout(old, second)
}

// mergeWithout crashes servers, and then ends the partition. The calls between two old servers must
// stall with errors that name the first of those servers, and retiring it must end the stall.
func (op *operator) mergeWithout(dead ...*server) {
	for _, s := range dead {
		op.crash(s, true)
		s.machine.gone = true
		op.oracle.discard(s.machine, false)
	}
	op.wait(time.Minute)
	op.heal()
	op.wait(time.Minute)

	writer, reader := op.servers[0], op.servers[1]
	if err := confirmAndAwait(writer, reader); err == nil || !namesRemedy(err.Error(), dead[0]) {
		op.oracle.failf(stalledCall, "with %v down, the calls return %v, want errors that name it and Retire", dead, err)
	}
	if lines := writer.log.Lines("Confirm and Await must wait"); len(lines) != 1 || !namesRemedy(lines[0], dead[0]) {
		op.oracle.failf(stalledCall, "with %v down, %s logs %q, want one warning that names it and Retire", dead, writer, lines)
	}

	if err := writer.node.Retire(op.t.Context(), dead[0].machine.name); err != nil {
		op.oracle.failf(failedCall, "Retire: %v", err)
	}
	if err := confirmAndAwait(writer, reader); err != nil {
		op.oracle.failf(stalledCall, "after Retire: %q", err)
	}
	op.recover()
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
