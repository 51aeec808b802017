package blob

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/progress"
)

// A chunkState records whether a chunk has been checked, and with what result.
type chunkState uint8

const (
	unchecked chunkState = iota
	absent               // or damaged
	verified
)

// A condition is the part of a copy's state that outlasts its open file.
type condition struct {
	complete   atomic.Bool
	damaged    atomic.Bool // the copy was complete, and has not been repaired
	unreadable atomic.Bool // its file is missing or cannot be opened, which may be temporary
	// syncFailed means that the copy must be written again. The system may still return data from its cache
	// that it has given up writing, and a second sync would succeed.
	syncFailed atomic.Bool
}

// counts reports whether the copy is complete and readable.
func (c *condition) counts() bool { return c.complete.Load() && !c.unreadable.Load() }

// A file is an open copy, which all of its users share.
//
// Nothing records which chunks a copy has. A chunk is present if it matches its hash. An interrupted
// transfer, a crash, and a damaged disk are therefore all handled alike: the chunk is fetched again.
type file struct {
	dir         *directory
	ref         Ref
	disk        diskFile
	condition   *condition
	isNew       bool // the copy did not exist before it was opened
	writeFailed atomic.Bool
	filling     chan struct{}            // has an element while a goroutine fetches all missing chunks
	advances    atomic.Uint64            // counts the progress of that goroutine
	step        atomic.Pointer[fillStep] // its position, or nil

	mu     sync.Mutex
	list   []byte // the verified hash list; nil until it is known, and immutable afterward
	states []chunkState
	count  int // of verified chunks
}

func newFile(d *directory, ref Ref, disk diskFile, c *condition, isNew bool) *file {
	f := &file{
		dir: d, ref: ref, disk: disk, condition: c, isNew: isNew,
		filling: make(chan struct{}, 1), states: make([]chunkState, ref.chunks()),
	}
	for i := range f.states {
		if isNew || c.syncFailed.Load() {
			f.states[i] = absent
		}
	}
	return f
}

// awaitTurn waits until no other goroutine is filling the copy, and adds an element to f.filling. While it
// waits, it reports the other goroutine's progress to ctx.
func (f *file) awaitTurn(ctx context.Context) error {
	for {
		before := f.advances.Load()
		select {
		case f.filling <- struct{}{}:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(heartbeatInterval):
		}
		if f.advances.Load() != before {
			progress.Note(ctx)
		}
	}
}

// fillTimeout is how long a reader waits for a fill that makes no progress.
const fillTimeout = time.Second

// A fillStep is the work of a fill on one chunk.
type fillStep struct {
	chunk int
	done  chan struct{}
}

// setStep ends the current step of a fill. The next one is nil if the fill has ended.
func (f *file) setStep(next *fillStep) {
	if previous := f.step.Swap(next); previous != nil {
		close(previous.done)
	}
}

// fillNear returns the step of a fill that is at chunk i or just before it, or nil. Without the
// second case, a reader could stay slightly ahead of the fill, and both would fetch every chunk.
func (f *file) fillNear(i int) *fillStep {
	step := f.step.Load()
	if step == nil || i < step.chunk || i > step.chunk+1 {
		return nil
	}
	return step
}

// awaitFill waits while a fill is about to store chunk i, unless that fill stalls or ctx ends.
func (f *file) awaitFill(ctx context.Context, i int) {
	for step := f.fillNear(i); step != nil; step = f.fillNear(i) {
		before := f.advances.Load()
		select {
		case <-step.done:
		case <-ctx.Done():
			return
		case <-time.After(fillTimeout):
			if f.advances.Load() == before {
				return
			}
		}
	}
}

// hashList returns the hash list, or nil if the copy lacks it.
func (f *file) hashList() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.list == nil {
		f.loadList()
	}
	return f.list
}

// checkList verifies the hash list on the disk again.
func (f *file) checkList() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.loadList()
}

// loadList reads and verifies the hash list. The caller holds f.mu.
func (f *file) loadList() {
	list := make([]byte, f.ref.listLen())
	if n, _ := f.disk.ReadAt(list, f.ref.Size); n == len(list) && refOf(list, f.ref.Size) == f.ref {
		f.list = list
	} else {
		f.demote()
	}
}

// writeList stores the verified hash list.
func (f *file) writeList(list []byte) error {
	if err := f.write(list, f.ref.Size); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = list
	return nil
}

// readChunk reads chunk i into buf, which has its length. It reports whether the copy has that chunk intact.
func (f *file) readChunk(i int, buf []byte) bool {
	list, before := f.hashList(), f.state(i)
	if list == nil || before == absent {
		return false
	}
	n, _ := f.disk.ReadAt(buf, offsetOf(i))
	ok := n == len(buf) && matches(list, i, buf)
	f.mu.Lock()
	defer f.mu.Unlock()
	if ok {
		f.setState(i, verified)
	} else if f.states[i] == before { // otherwise, another user has just written it
		f.setState(i, absent)
		f.demote()
	}
	return ok
}

// writeChunk stores a verified chunk.
func (f *file) writeChunk(i int, data []byte) error {
	if err := f.write(data, offsetOf(i)); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.setState(i, verified)
	return nil
}

func (f *file) write(data []byte, offset int64) error {
	_, err := f.disk.WriteAt(data, offset)
	f.writeFailed.Store(err != nil)
	return failedAccess(err)
}

// trust records that all chunks are present, because their hashes were computed while they were written.
func (f *file) trust() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.states {
		f.setState(i, verified)
	}
}

func (f *file) state(i int) chunkState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.states[i]
}

// setState changes the state of a chunk. The caller holds f.mu.
func (f *file) setState(i int, to chunkState) {
	if f.states[i] == verified {
		f.count--
	}
	f.states[i] = to
	if to == verified {
		f.count++
	}
}

// finish makes the copy complete if all chunks have been verified, and otherwise does nothing.
func (f *file) finish() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.condition.complete.Load() || f.count < len(f.states) || f.list == nil {
		return nil
	}
	err := f.write(f.list, f.ref.Size) // in case it is damaged, or an earlier sync failed
	if err != nil {
		return err
	}
	err = diskError(f.disk.Sync())
	f.condition.syncFailed.Store(err != nil)
	if err != nil {
		for i := range f.states {
			f.setState(i, absent)
		}
	} else {
		err = failedAccess(f.dir.createEmpty(f.dir.name(f.ref, completeSuffix)))
	}
	f.condition.complete.Store(err == nil)
	f.dir.isCounted.Store(false)
	f.condition.damaged.CompareAndSwap(true, err != nil)
	f.writeFailed.Store(err != nil)
	return err
}

// demote records that the copy is not complete. The caller holds f.mu.
func (f *file) demote() {
	if !f.condition.complete.Swap(false) {
		return
	}
	f.dir.isCounted.Store(false)
	f.condition.damaged.Store(true)
	f.dir.log.Warn("blob: a copy is damaged, and no longer counts as complete", "blob", f.ref.String())
	if err := os.Remove(f.dir.name(f.ref, completeSuffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.dir.log.Warn("blob: cannot record that a copy is damaged", "blob", f.ref.String(), "error", err)
	}
}

// isUnchanged reports whether the copy is complete, has a readable hash list, and has not been modified since
// it was completed.
func (f *file) isUnchanged() bool {
	f.checkList()
	data, dataErr := os.Stat(f.dir.name(f.ref, dataSuffix))
	marker, markerErr := os.Stat(f.dir.name(f.ref, completeSuffix))
	return f.condition.counts() && dataErr == nil && markerErr == nil && data.ModTime().Before(marker.ModTime())
}
