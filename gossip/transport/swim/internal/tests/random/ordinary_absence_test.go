//go:build long

package random

import (
	"context"
	"strings"
	"time"
)

// In an absence, servers and devices are away for longer than Config.RemoveAfter, while they and
// the other servers write. Meanwhile, the others deploy, and the absent nodes return briefly. A
// delete must win, and so must a value that shortens its key's life, even after it has expired. The
// histories stay within the conditions of that guarantee:
//
//   - The key existed when the writer went away, or only one side creates it; see side.
//   - A value with a short TTL shortens a life that its writer knows of; see pickChange.
//   - No node returns after it was retired or decommissioned.
//   - No absence lasts for 30 days; see maxShutdown.
//   - The reserve has room; see maxBulk.
//   - The cluster never loses all of its state, and with it the names of the absent nodes.

const (
	day = 24 * time.Hour

	// minIdle is long enough for the servers to stop waiting for a failed one, and then to collect.
	minIdle = removeAfter + 2*time.Minute

	// maxShutdown is the longest time for which everything is switched off, once in an absence.
	maxShutdown = 27 * day
)

// playAbsence plays one absence. It has up to three busy periods, each followed by an idle one.
func (op *operator) playAbsence() {
	hasDevices := op.oneIn(2)
	serversStay := hasDevices && op.oneIn(2)
	if hasDevices {
		op.addDevices(1 + op.rand.IntN(2))
	}
	if *absencesFlag && !op.oneIn(3) {
		op.createRandomBatch()
	}
	op.beginAbsence()

	periods := pick(op.rand, []int{1, 1, 1, 1, 1, 2, 2, 3})
	shutdownIn := op.rand.IntN(2 * periods)
	for i := range periods {
		op.changeRows(func() {
			if !serversStay && (i == 0 || op.oneIn(2)) {
				op.sendAway()
			}
			op.moveDevices()
			op.renewBatch()
			if op.oneIn(3) {
				op.fillMargin()
			}
			op.pause(time.Minute)
			op.turnOverBatch()
			op.changeSafely(op.rand.IntN(3))
			op.moveDevices()
			op.pause(20 * time.Second)
		})

		op.changeSafely(op.rand.IntN(2))
		if op.stored && i == shutdownIn {
			op.shutDown(time.Hour + time.Duration(op.rand.Int64N(int64(maxShutdown))))
		}
		op.idle(op.idleTime())
		if op.oneIn(2) {
			op.returnBriefly()
			op.idle(op.timeAfterReturn())
		}
	}
	op.endAbsence()
}

// idleTime returns the length of an idle period. Running servers make virtual time expensive, so
// hours are rare and only for small clusters, and days come from shutDown.
func (op *operator) idleTime() time.Duration {
	most := 2 * time.Minute
	if op.oneIn(50) && op.size <= 5 {
		most = 4 * time.Hour
	}
	return minIdle + time.Duration(op.rand.Int64N(int64(most)))
}

// timeAfterReturn returns the length of the idle period after a brief return. Only with -absences
// can it be long enough for the servers to stop waiting again.
func (op *operator) timeAfterReturn() time.Duration {
	if *absencesFlag && op.oneIn(3) {
		return minIdle
	}
	return time.Minute
}

func (op *operator) addDevices(count int) {
	for range count {
		op.mustVisit(op.addDevice())
	}
}

// beginAbsence creates the first rows, and gives them to all servers and devices.
func (op *operator) beginAbsence() {
	op.changeRows(func() { op.wait(15 * time.Second) })
	op.visitAll()
}

// changeRows calls f, while the client changes rows on all sides.
func (op *operator) changeRows(f func()) {
	op.busySince = time.Now()
	op.client.changesRows = true
	f()
	op.client.changesRows = false
}

// sendAway moves servers to the far side of the partition, which gets at most half of them.
func (op *operator) sendAway() {
	ways := []func(*server){op.cutOffRunning}
	if op.stored {
		ways = append(ways, op.crashAndRestartAway, op.leaveAndRestartAway)
	}
	way := pick(op.rand, ways)

	near := op.servingOn(false)
	room := (len(near) - len(op.servingOn(true))) / 2
	if room <= 0 {
		return
	}
	count := pick(op.rand, []int{1, 1 + op.rand.IntN(min(room, 5))})
	for _, s := range some(op.rand, near, count) {
		way(s)
	}
}

func (op *operator) cutOffRunning(s *server) {
	op.client.far.learn(s.table)
	op.partition(s.machine)
}

func (op *operator) crashAndRestartAway(s *server) {
	op.crash(s, op.oneIn(2))
	op.restartAway(s)
}

func (op *operator) leaveAndRestartAway(s *server) {
	op.leave(s)
	op.restartAway(s)
}

func (op *operator) restartAway(s *server) {
	op.cutOffRunning(s)
	op.pause(10 * time.Second)
	op.awaitSync(op.start(s.machine)...)
}

// moveDevices lets each device visit a server on either side, stay connected, go offline, or
// restart.
func (op *operator) moveDevices() {
	for _, dev := range op.devices {
		s := op.client.pickOnSide(op.cutOff != nil && op.oneIn(3))
		switch move := op.rand.IntN(6); {
		case move == 0 && s != nil:
			_ = op.visit(dev, s) // during an outage, the server may be unable to finish a repair
		case move == 1 && s != nil:
			op.connect(dev, s, true)
			op.pause(time.Minute)
		case move < 4:
			op.switchOff(dev, op.oneIn(2))
			op.switchOn(dev)
		default:
			op.disconnect(dev)
			op.switchOn(dev)
		}
	}
}

// fillMargin deletes more than twice Config.DeadMargin. Until then, the servers keep every
// tombstone for an absent node, and need not tell old keys from new ones.
func (op *operator) fillMargin() {
	const count = 22
	s := op.client.pickOnSide(false)
	if s == nil || !op.takeBulk(count*longKeySize) {
		return
	}

	op.history.notef("%s deletes long keys", s)
	for range count {
		key := op.client.newKey(strings.Repeat("x", longKeySize))
		op.client.write(s.String(), func(ctx context.Context) error { return s.data.Delete(ctx, key) })
	}
}

// changeSafely is like change, but the near side always keeps a server that has its state.
func (op *operator) changeSafely(times int) {
	changes := []func(){op.deploy, op.deployNear, op.crashOne, op.scaleUp, op.scaleDown, op.returnBriefly}
	if op.stored {
		changes = append(changes, op.restartAll)
	}

	for range times {
		if op.hasTime() && len(op.servingOn(false)) > 1 {
			pick(op.rand, changes)()
			op.pause(20 * time.Second)
		}
	}
}

// deployNear replaces all servers of the near side, one at a time, unless there is only one.
func (op *operator) deployNear() {
	if near := op.servingOn(false); len(near) > 1 {
		op.rollOut(some(op.rand, near, len(near)))
	}
}

// shutDown switches everything off for a long time, which costs nothing, and restarts the servers.
func (op *operator) shutDown(duration time.Duration) {
	for _, dev := range op.devices {
		op.switchOff(dev, op.oneIn(2))
	}

	stopped := op.stopAll()
	op.history.notef("everything is off for %v", duration)
	time.Sleep(duration)
	op.busySince = time.Now()
	op.startAll(stopped)
}

// idle lets time pass without any calls.
func (op *operator) idle(duration time.Duration) {
	op.history.notef("the client is idle for %v", duration)
	op.onStep = func() {}
	op.wait(duration)
	op.onStep = op.client.step
	op.oracle.onRemoval()
}

// endAbsence brings back the servers and the devices, in either order, and checks the rows.
func (op *operator) endAbsence() {
	if s := op.client.pickOnSide(false); s != nil && len(op.devices) > 0 && op.oneIn(2) {
		_ = op.visit(op.devices[0], s) // as in moveDevices
	}
	op.heal()
	op.wait(2 * callTimeout)
	op.recover()

	if len(op.devices) > 0 {
		op.wait(time.Minute) // long enough to collect what only the servers needed
		op.visitAll()
		op.recover()
		op.visitAll()
	}

	s := op.in(serving)[0]
	op.oracle.checkRows(s.String(), s.table, &s.data)
	for _, dev := range op.devices {
		op.oracle.checkRows(dev.name, dev.table, dev.data)
		op.switchOff(dev, op.oneIn(2))
	}

	// The devices never return. Other outages may lose rows, so the next absence starts over.
	op.devices = nil
	op.batch = batch{}
	op.client.forgetRows()
	clear(op.oracle.rows)
	op.busySince = time.Now()
}

func (op *operator) visitAll() {
	for _, dev := range op.devices {
		op.mustVisit(dev)
	}
}

// mustVisit syncs a device with a healthy cluster.
func (op *operator) mustVisit(dev *device) {
	s := pick(op.rand, op.in(serving))
	if err := op.visit(dev, s); err != nil {
		op.oracle.failf(failedCall, "Sync of %s with %s: %v", dev.name, s, err)
	}
}
