//go:build long

package random

import (
	"slices"
	"strings"
	"time"
)

// A batch is a set of rows that is large enough to strain the reserve of tombstones. It exists
// before anyone goes away. The absent nodes renew some of its rows, and the near side later ends
// them, often between deploys. Long keys stand for many short ones.

const (
	batchPrefix = "batch"
	longKeySize = 100_000

	// maxBulk limits the total size of a run's long keys. It leaves a quarter of the reserve's 32
	// MiB for the other tombstones. The reserve need not empty during a run, because devices stay
	// away.
	maxBulk = 24 << 20
)

// A batch lists the rows that the near side has yet to end, oldest first.
type batch struct {
	rows    []row
	initial int // the number of those that existed before the absence
	keySize int
}

// takeBulk reports whether the run has room for this many more bytes of keys, and counts them if
// so.
func (op *operator) takeBulk(size int) bool {
	if op.bulk+size > maxBulk {
		return false
	}
	op.bulk += size
	return true
}

// createBatch creates the batch of an absence. It must precede beginAbsence.
func (op *operator) createBatch(count, keySize int) {
	op.batch = batch{keySize: keySize}
	op.extendBatch(op.client.pickOnSide(false), count)
	op.batch.initial = len(op.batch.rows)
}

// createRandomBatch creates a batch of long keys, or one with many short keys in every space.
func (op *operator) createRandomBatch() {
	if op.spaces >= manySpaces {
		op.createBatch(10*op.spaces, 0)
	} else {
		op.createBatch(pick(op.rand, []int{15, 40}), longKeySize)
	}
}

// extendBatch adds rows to the batch, in one space after the other.
func (op *operator) extendBatch(s *server, count int) {
	if !op.takeBulk(count * op.batch.keySize) {
		return
	}

	op.history.notef("%s adds %d rows to the batch", s, count)
	var rows []row
	for i := range count {
		key := op.client.newKey(batchPrefix) + strings.Repeat(padding, op.batch.keySize)
		rows = append(rows, row{space: i % op.spaces, key: key})
	}
	op.client.writeRowsOn(s, op.client.longValue(), rows...)
	op.batch.rows = append(op.batch.rows, rows...)
	op.wait(time.Second)
}

// renewBatch makes the far side and each device renew the oldest quarter of the initial rows.
func (op *operator) renewBatch() {
	rows := op.batch.rows[:op.batch.initial/4]
	if len(rows) == 0 {
		return
	}

	for _, dev := range op.devices {
		if dev.isRunning() {
			op.history.notef("%s renews %d rows of the batch", dev.name, len(rows))
			op.client.writeRows(dev.name, dev.table, op.client.longValue(), rows...)
			op.wait(time.Second)
		}
	}
	if s := op.client.pickOnSide(true); s != nil {
		op.history.notef("%s renews %d rows of the batch", s, len(rows))
		op.client.writeRowsOn(s, op.client.longValue(), rows...)
		op.wait(time.Second)
	}
}

// endBatch ends the oldest rows of the batch with a change.
func (op *operator) endBatch(s *server, count int, ch rowChange) {
	b := &op.batch
	op.history.notef("%s ends %d rows of the batch: %v", s, count, ch)
	op.client.writeRowsOn(s, ch, b.rows[:count]...)
	b.rows = b.rows[count:]
	b.initial = max(0, b.initial-count)
	op.wait(time.Second)
}

// turnOverBatch ends the batch several times, or in several parts, with a deploy after each. New
// rows may take the place of the old ones.
func (op *operator) turnOverBatch() {
	parts := pick(op.rand, []int{1, 1, 10})
	count := len(op.batch.rows) / parts
	isReplaced := op.oneIn(2)
	for range max(parts, 3) {
		s := op.client.pickOnSide(false)
		if s == nil || count == 0 || len(op.batch.rows) < count || !op.hasTime() {
			return
		}

		isUnknown := func(r row) bool { return !s.table.shows(r) }
		op.endBatch(s, count, op.client.ending(!slices.ContainsFunc(op.batch.rows[:count], isUnknown)))
		if isReplaced {
			op.extendBatch(s, count)
		}
		op.deployNear()
	}
}
