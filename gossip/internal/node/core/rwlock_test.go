package core

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A writer excludes everyone else. Readers do not exclude each other, even if they outnumber the slots.
func TestRWLock(t *testing.T) {
	l := NewRWLock()
	var a, b int
	var wg sync.WaitGroup
	for range 2 * maxSlots {
		wg.Go(func() {
			for range 500 {
				reader := l.RLock()
				if a != b {
					t.Errorf("a reader sees half of a write: %d and %d", a, b)
				}
				l.RUnlock(reader)
			}
		})
	}
	const writers, writes = 4, 200
	for range writers {
		wg.Go(func() {
			for range writes {
				l.Lock()
				a++
				b++
				l.Unlock()
			}
		})
	}
	wg.Wait()
	if a != writers*writes {
		t.Errorf("%d writes, want %d: some were lost", a, writers*writes)
	}

	var reading sync.WaitGroup // each reader waits for all others while it holds the lock
	reading.Add(4 * maxSlots)
	for range 4 * maxSlots {
		wg.Go(func() {
			defer l.RUnlock(l.RLock())
			reading.Done()
			reading.Wait()
		})
	}
	wg.Wait()
}

func TestWriterWaitsForLastReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewRWLock()
		readers := []int{l.RLock(), l.RLock(), l.RLock()}
		var wrote atomic.Bool
		go func() {
			l.Lock()
			defer l.Unlock()
			wrote.Store(true)
		}()
		for i, reader := range readers {
			synctest.Wait()
			if wrote.Load() {
				t.Errorf("the writer got the lock while %d readers held it", len(readers)-i)
			}
			l.RUnlock(reader)
		}
		synctest.Wait()
		if !wrote.Load() {
			t.Error("the writer still waits after the last reader has left")
		}
	})
}

// BenchmarkRWLock measures a read lock on all processors, mixed loads, and a write lock.
func BenchmarkRWLock(b *testing.B) {
	l := NewRWLock()
	b.Run("read", func(b *testing.B) {
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				l.RUnlock(l.RLock())
			}
		})
	})
	for _, every := range []int{2, 10, 1000} {
		b.Run(fmt.Sprintf("one write in %d", every), func(b *testing.B) {
			b.RunParallel(func(pb *testing.PB) {
				for i := 0; pb.Next(); i++ {
					if i%every != 0 {
						l.RUnlock(l.RLock())
						continue
					}
					l.Lock()
					l.Unlock() //nolint:staticcheck // the empty critical section is intended
				}
			})
		})
	}
	b.Run("write", func(b *testing.B) {
		for b.Loop() {
			l.Lock()
			l.Unlock() //nolint:staticcheck // the empty critical section is intended
		}
	})
}
