package gossip

import (
	"context"
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// faults are a disk that can be made slow, or fail. The files are real.
type faults struct {
	store.Files

	mu   sync.Mutex
	slow chan struct{} // syncs wait until it is closed; nil: they do not
	err  error         // of writes and syncs
}

// through makes a node use its files through f.
func (f *faults) through(c *Config) {
	c.through = func(files store.Files) store.Files {
		f.Files = files
		return f
	}
}

func (f *faults) Create(name string, size int64) (store.File, error) {
	if err := f.fail(); err != nil {
		return nil, err
	}
	file, err := f.Files.Create(name, size)
	return faultyFile{file, f}, err
}

func (f *faults) fail() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// set makes the disk fail; nil: it works again.
func (f *faults) set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// hold makes syncs wait until the function that it returns is called.
func (f *faults) hold() (release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	slow := make(chan struct{})
	f.slow = slow
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.slow = nil
		close(slow)
	}
}

type faultyFile struct {
	store.File
	disk *faults
}

func (f faultyFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.disk.fail(); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

func (f faultyFile) Sync() error {
	f.disk.mu.Lock()
	slow, err := f.disk.slow, f.disk.err
	f.disk.mu.Unlock()
	if slow != nil {
		<-slow
	}
	if err != nil {
		return err
	}
	return f.File.Sync()
}

// storedIn makes a node keep its state in a folder.
func storedIn(dir string) func(*Config) { return func(c *Config) { c.Dir = dir } }

// restart closes a node and starts it again.
func restart(t *testing.T, net *memnet.Network, p *peer, change ...func(*Config)) *peer {
	t.Helper()
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	return startOn(t, net, p.cfg.Name, change...)
}

// Only who wrote waits for the disk: readers, and other nodes, have the write meanwhile.
func TestOnlyWritersWaitForDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		var disk faults
		a := startOn(t, net, "a", storedIn(t.TempDir()), disk.through)
		b := startOn(t, net, "b")
		set(t, &a.m, "k", "old")
		eventually(t, 10*time.Second, "b has it", has(&b.m, "k", "old"))

		release := disk.hold()
		written := make(chan error)
		go func() { written <- a.m.Set(context.Background(), "k", "new") }()
		begin := time.Now()
		eventually(t, time.Second, "b has it", has(&b.m, "k", "new"))
		if took := time.Since(begin); took > 20*time.Millisecond {
			t.Errorf("a live update took %v", took)
		}
		set(t, &b.m, "back", "here") // others' writes go on, too
		eventually(t, time.Second, "a has it", has(&a.m, "back", "here"))
		select {
		case err := <-written:
			t.Errorf("Set returned %v before the disk had it", err)
		default:
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := a.m.Set(ctx, "late", "yes")
		if !errors.Is(err, ErrNotDurable) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a write whose context ends: got %v, want ErrNotDurable and why", err)
		}
		if got, _ := a.m.Get("late"); got != "yes" {
			t.Errorf("it was made, but reads as %q", got)
		}
		release()
		if err := <-written; err != nil {
			t.Error("Set:", err)
		}
	})
}

// With SyncInterval and SyncNever nobody waits for the disk.
func TestNobodyWaitsForDisk(t *testing.T) {
	for _, mode := range []Sync{SyncInterval, SyncNever} {
		bubble.Test(t, func(t *testing.T) {
			var disk faults
			a := startOn(t, memnet.New(memnet.Config{}), "a", storedIn(t.TempDir()), disk.through, func(c *Config) { c.Sync = mode })
			release := disk.hold()
			set(t, &a.m, "k", "v")
			release()
		})
	}
}

// While the disk fails reads and gossip go on, in both directions, and local writes are refused
// with the cause. When it works again all is stored that came meanwhile.
func TestDiskFails(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EIO} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{})
			var disk faults
			dir := t.TempDir()
			registry := prometheus.NewPedanticRegistry()
			a := startOn(t, net, "a", storedIn(dir), disk.through, func(c *Config) { c.Metrics = registry })
			b := startOn(t, net, "b")
			set(t, &a.m, "before", "1")

			disk.set(cause)
			if err := a.m.Set(t.Context(), "first", "1"); !errors.Is(err, ErrNotDurable) || !errors.Is(err, cause) {
				t.Errorf("the write that finds out: got %v, want ErrNotDurable and %v", err, cause)
			}
			err := a.m.Set(t.Context(), "refused", "1")
			if !errors.Is(err, ErrStore) || !errors.Is(err, cause) {
				t.Errorf("the next write: got %v, want ErrStore and %v", err, cause)
			}
			if got, ok := a.m.Get("refused"); ok {
				t.Errorf("it was refused, but reads as %q", got)
			}
			if s := a.Status().Store; !strings.Contains(s.Failure, cause.Error()) {
				t.Errorf("status: %+v", s)
			}
			if got := scrape(t, registry)[`scuttlebutt_store_failing{node="a"}`]; got != 1 {
				t.Errorf("the metric store_failing is %v", got)
			}
			set(t, &b.m, "meanwhile", "1")
			eventually(t, time.Second, "a has what b writes", has(&a.m, "meanwhile", "1"))
			eventually(t, time.Second, "b has what a wrote", has(&b.m, "first", "1"))

			disk.set(nil)
			eventually(t, 10*time.Second, "writes are taken again", func() bool { return a.m.Set(t.Context(), "after", "1") == nil })
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			a = restart(t, net, a, storedIn(dir))
			for _, key := range []string{"before", "first", "meanwhile", "after"} {
				if _, ok := a.m.Get(key); !ok {
					t.Errorf("%q is gone", key)
				}
			}
		})
	}
}

// A node starts while its disk is full, serves, and takes writes when there is room.
func TestStartOnFullDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		a := startOn(t, net, "a", storedIn(dir))
		set(t, &a.m, "k", "v")
		disk := faults{err: syscall.ENOSPC}
		a = restart(t, net, a, storedIn(dir), disk.through, func(c *Config) { c.Metadata = []byte("here") })
		if got, _ := a.m.Get("k"); got != "v" {
			t.Errorf("got %q", got)
		}
		if err := a.m.Set(t.Context(), "k", "new"); !errors.Is(err, ErrStore) {
			t.Errorf("a write: got %v, want ErrStore", err)
		}
		disk.set(nil)
		eventually(t, 10*time.Second, "there is room", func() bool { return a.m.Set(t.Context(), "k", "new") == nil })
		eventually(t, 10*time.Second, "the metadata is said", func() bool { return string(a.Members()[0].Metadata) == "here" })
	})
}
