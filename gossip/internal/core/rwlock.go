package core

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// An RWLock is a reader-writer lock for many short reads. With a sync.RWMutex, readers on different
// processors write to the same cache line, which costs more than the read itself. An RWLock has one
// slot for each processor, up to maxSlots. A reader locks the slot that its processor last used,
// and a writer locks all of them.
type RWLock struct {
	slots []slot
	used  sync.Pool     // of *slot; a pool usually returns an item to the processor that put it
	next  atomic.Uint32 // the slot for the next processor that has none

	// See Core.ObserveLocks. Guarded by the lock itself.
	onWrite, onRead observer
}

// An observer is told when a lock has been acquired, and when it is about to be released.
type observer func(held bool)

func (o observer) tell(held bool) {
	if o != nil {
		o(held)
	}
}

// maxSlots limits the number of slots that a writer has to lock.
const maxSlots = 16

// A slot is padded to 128 bytes, because processors often fetch 64-byte cache lines in pairs.
type slot struct {
	sync.RWMutex
	index int
	_     [96]byte
}

// NewRWLock returns an unlocked RWLock.
func NewRWLock() *RWLock {
	l := &RWLock{slots: make([]slot, min(runtime.GOMAXPROCS(0), maxSlots))}
	for i := range l.slots {
		l.slots[i].index = i
	}
	l.used.New = func() any { return &l.slots[int(l.next.Add(1))%len(l.slots)] }
	return l
}

// RLock locks l for reading, and returns the argument for RUnlock.
func (l *RWLock) RLock() int {
	s := l.used.Get().(*slot)
	l.used.Put(s) // other readers may share the slot
	s.RLock()
	l.onRead.tell(true)
	return s.index
}

// RUnlock undoes an RLock call.
func (l *RWLock) RUnlock(index int) {
	l.onRead.tell(false)
	l.slots[index].RUnlock()
}

// Lock locks l for writing.
func (l *RWLock) Lock() {
	for i := range l.slots {
		l.slots[i].Lock()
	}
	l.onWrite.tell(true)
}

// Unlock undoes a Lock call.
func (l *RWLock) Unlock() {
	l.onWrite.tell(false)
	for i := range l.slots {
		l.slots[i].Unlock()
	}
}
