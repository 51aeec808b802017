//go:build long

package random

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// In these histories, servers are killed for good, and the operator neither replaces nor retires
// them. The seed is a service, so the survivors can find each other.

// maxRepairTime is how long the survivors may take until their calls succeed.
const maxRepairTime = removeAfter + 2*time.Minute

// playVanishing plays an outage, and kills any number of servers just after it. The survivors must
// recover, and then leave.
func (op *operator) playVanishing() {
	outages := []func(){op.collectBehindPartition, op.collectOnBothSides, op.replaceAfterTotalOutage}
	pick(op.rand, outages)()
	op.heal()
	op.awaitContact()
	op.killSome()
	op.checkSurvivors()

	op.onStep = func() {}
	survivors := op.in(serving)
	op.stopEach(some(op.rand, survivors, len(survivors)), func(s *server) {
		op.writeSome()
		op.beginStop(s, byLeave)
	})
}

// collectBehindPartition starts new servers behind a partition, and makes them collect.
func (op *operator) collectBehindPartition() { op.collectUnsynced(op.startCutOff(1 + op.rand.IntN(2))) }

// collectUnsynced writes on servers without waiting for their sync, until they have collected.
func (op *operator) collectUnsynced(started []*server) {
	op.client.burst(started[0])
	for range 60 {
		op.client.set(pick(op.rand, started), op.client.newKey("k"))
		op.client.setTTL(pick(op.rand, started), "token")
		op.wait(time.Second)
	}
}

// collectOnBothSides cuts off a minority, adds servers to it, and fills the margin on each side.
func (op *operator) collectOnBothSides() {
	servers := op.in(serving)
	for _, s := range some(op.rand, servers, 1+op.rand.IntN((len(servers)-1)/2)) {
		op.partition(s.machine)
	}
	op.startCutOff(op.rand.IntN(4))
	op.wait(20 * time.Second) // both sides notice the failures

	op.client.burst(op.servingOn(false)[0])
	op.client.burst(op.servingOn(true)[0])
	op.wait(time.Minute)
}

// replaceAfterTotalOutage crashes all servers, and restarts all but one, which gets a replacement.
func (op *operator) replaceAfterTotalOutage() {
	servers := op.in(serving)
	lost := pick(op.rand, servers)
	op.kill(lost)
	for _, s := range servers {
		op.crash(s, false)
	}

	op.startAll(servers)
	hasServer := func() bool {
		if len(op.in(starting, serving)) < 2 {
			op.replaceStopped()
		}
		return len(op.in(serving)) > 0
	}
	if !op.waitUntil(maxRepairTime, hasServer) {
		op.oracle.failf(stalledCall, "no server is synced after a total outage")
		op.t.FailNow()
	}
}

// awaitContact returns as soon as one server lists all others as live, or after a minute.
func (op *operator) awaitContact() {
	listsAll := func(s *server) bool { return len(s.livePeers()) >= len(op.in(starting, serving))-1 }
	for begin := time.Now(); !slices.ContainsFunc(op.in(serving), listsAll) && time.Since(begin) < time.Minute; {
		op.pass(20 * time.Millisecond)
	}
}

// killSome kills up to all servers but one, at once or at short intervals. It spares a synced one.
func (op *operator) killSome() {
	spared := pick(op.rand, op.in(serving))
	others := slices.DeleteFunc(op.in(starting, serving), func(s *server) bool { return s == spared })
	if len(others) == 0 {
		return
	}

	for i, s := range some(op.rand, others, 1+op.rand.IntN(len(others))) {
		if i == 0 || op.oneIn(3) {
			most := pick(op.rand, []time.Duration{5 * time.Millisecond, 200 * time.Millisecond, 2 * time.Second})
			op.pass(time.Duration(op.rand.Int64N(int64(most))))
		}
		op.kill(s)
	}
}

// kill crashes a server, and gives up its machine.
func (op *operator) kill(s *server) {
	op.crash(s, op.oneIn(2))
	s.machine.gone = true
	op.oracle.discard(s.machine, true)
}

// checkSurvivors requires that the running servers can soon confirm and await each other's writes.
func (op *operator) checkSurvivors() {
	begin := time.Now()
	op.wait(2 * callTimeout) // the oracle judges the client's probes
	op.onStep = func() {}    // time is expensive while the client is busy
	defer func() { op.onStep = op.client.step }()

	for {
		err := op.exchangeWrites()
		if err == nil {
			op.history.notef("the survivors have recovered after %v", time.Since(begin))
			return
		}
		if time.Since(begin) > maxRepairTime {
			op.oracle.failf(stalledCall, "%v after the last kill: %q", time.Since(begin), err)
			op.t.FailNow()
		}
		op.pass(2 * callTimeout)
	}
}

// exchangeWrites makes each running server write, and returns an error unless all calls succeed.
func (op *operator) exchangeWrites() error {
	if waiting := op.in(starting); len(waiting) > 0 {
		return fmt.Errorf("%v are not synced", waiting)
	}
	for _, writer := range op.in(serving) {
		if err := op.spreadWrite(writer); err != nil {
			return err
		}
	}
	return nil
}

// spreadWrite writes a key, and calls Confirm on the writer while all other servers call Await.
func (op *operator) spreadWrite(writer *server) error {
	key := op.client.newKey("k")
	op.client.set(writer, key)
	token := writer.node.Token()

	var results []error
	servers := op.in(serving)
	for _, s := range servers {
		op.background(func() func() {
			if s != writer {
				err := await(s, token)
				wasShown := s.shows(key)
				return func() {
					op.oracle.onAwait(probe{key: key, writer: writer, reader: s}, err, wasShown)
					results = append(results, err)
				}
			}

			lacking, err := confirmLive(writer, servers, key)
			return func() {
				if len(lacking) > 0 {
					op.oracle.failf(falseConfirm, "Confirm on %s returned nil, but %v lacked %s", writer, lacking, key)
				}
				results = append(results, err)
			}
		})
	}

	if !op.waitUntil(2*callTimeout, func() bool { return len(results) == len(servers) }) {
		op.t.Fatalf("a call with a timeout of %v does not return", callTimeout)
	}
	return errors.Join(results...)
}

// confirmLive calls Confirm with Live. If that succeeds, it returns the servers that lack the key,
// although the writer listed them as live before and after the call.
func confirmLive(writer *server, servers []*server, key string) (lacking []*server, err error) {
	before := writer.livePeers()
	if err := confirm(writer, gossip.Live); err != nil {
		return nil, err
	}

	after := writer.livePeers()
	for _, s := range servers {
		isLive := slices.Contains(before, s.machine.name) && slices.Contains(after, s.machine.name)
		if isLive && !s.shows(key) {
			lacking = append(lacking, s)
		}
	}
	return lacking, nil
}
