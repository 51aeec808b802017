package core

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// An RWLock is a reader-writer lock for many short reads. With a sync.RWMutex, readers on different
// processors write to the same cache line, which costs more than the read itself. An RWLock has one
// slot for each processor, up to maxSlots. A reader counts itself in the slot that its processor last used.
// A writer only reads the slots, so its cost hardly depends on their number.
//
// A reader counts itself and then checks writing. A writer sets writing and then checks the counts.
// Because of these orders, at least one of the two sees the other.
type RWLock struct {
	slots []slot
	used  sync.Pool     // of *slot; a pool usually returns an item to the processor that put it
	next  atomic.Uint32 // the slot for the next processor that has none

	// See Core.ObserveLocks. Guarded by the lock itself.
	onWrite, onRead observer

	_       [128]byte    // keeps the fields that writers change away from those above
	writing atomic.Bool  // a writer holds main
	main    sync.RWMutex // held by the writer, or by the readers that had to wait for one
	emptied sync.Cond    // tells the writer that a slot has no more readers
	hold    holdTimer    // guarded by main
}

// An observer is told when a lock has been acquired, and when it is about to be released.
type observer func(held bool)

func (o observer) tell(held bool) {
	if o != nil {
		o(held)
	}
}

// maxSlots limits the number of slots that a writer has to check.
const maxSlots = 16

// noSlot is the result of RLock for a reader that holds main.
const noSlot = -1

// A slot is padded to 128 bytes, because processors often fetch 64-byte cache lines in pairs.
type slot struct {
	readers atomic.Int64
	index   int
	_       [112]byte
}

// NewRWLock returns an unlocked RWLock.
func NewRWLock() *RWLock {
	l := &RWLock{slots: make([]slot, min(runtime.GOMAXPROCS(0), maxSlots))}
	for i := range l.slots {
		l.slots[i].index = i
	}
	l.used.New = func() any { return &l.slots[int(l.next.Add(1))%len(l.slots)] }
	l.emptied.L = new(sync.Mutex)
	return l
}

// RLock locks l for reading, and returns the argument for RUnlock.
func (l *RWLock) RLock() int {
	s := l.used.Get().(*slot)
	l.used.Put(s) // other readers may share the slot
	index := s.index
	s.readers.Add(1)
	if l.writing.Load() {
		remaining := s.readers.Add(-1)
		if remaining == 0 {
			l.wakeWriter()
		}
		l.main.RLock()
		index = noSlot
	}
	l.onRead.tell(true)
	return index
}

// RUnlock undoes an RLock call.
func (l *RWLock) RUnlock(index int) {
	l.onRead.tell(false)
	if index == noSlot {
		l.main.RUnlock()
		return
	}
	remaining := l.slots[index].readers.Add(-1)
	if remaining == 0 && l.writing.Load() {
		l.wakeWriter()
	}
}

// wakeWriter wakes a writer that may be waiting for a slot to become empty.
func (l *RWLock) wakeWriter() {
	l.emptied.L.Lock() // otherwise, the signal could come between the writer's check and its wait
	l.emptied.Signal()
	l.emptied.L.Unlock()
}

// Lock locks l for writing.
func (l *RWLock) Lock() {
	l.main.Lock()
	l.hold.begin()
	l.writing.Store(true)
	slots := l.slots
	for i := range slots {
		if slots[i].readers.Load() != 0 {
			l.awaitEmpty(&slots[i])
		}
	}
	l.onWrite.tell(true)
}

func (l *RWLock) awaitEmpty(s *slot) {
	l.emptied.L.Lock()
	defer l.emptied.L.Unlock()
	for s.readers.Load() != 0 {
		l.emptied.Wait()
	}
}

// Unlock undoes a Lock call.
func (l *RWLock) Unlock() {
	l.onWrite.tell(false)
	l.hold.end()
	l.writing.Store(false)
	l.main.Unlock()
}
