package store_test

import (
	"bytes"
	"errors"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/storetest"
)

// usedSpace returns the total size of the files. disk.Room must be set.
func usedSpace(disk *storetest.Disk) int { return disk.Room - int(disk.Free()) }

func compact(s *store.Store, state []byte) error {
	p, err := s.Snapshot()
	if err != nil {
		return err
	}
	return errors.Join(p.Add(state), s.Publish(p), p.Clean())
}

// A process that always dies during a snapshot leaves nothing behind but its own records.
func TestCrashLoop(t *testing.T) {
	for _, records := range []string{"", "x"} {
		disk, cfg := newDisk(), store.Config{LogSize: 10_000}
		disk.Room, disk.Windows = 1<<20, true
		s, _ := open(t, disk, cfg)
		commit(t, s, "a")
		var first int
		for i := range 20 {
			disk.Kill()
			s, _ = open(t, disk, cfg)
			commit(t, s, records)
			p, err := s.Snapshot()
			if err == nil {
				err = p.Add(make([]byte, 5000))
			}
			if err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				first = usedSpace(disk)
			}
			if want := first + i*len(records)*200; usedSpace(disk) > want {
				t.Fatalf("records %q, start %d: the files take %d bytes, want at most %d", records, i, usedSpace(disk), want)
			}
		}
		disk.Kill()
		if _, got := open(t, disk, cfg); strings.ReplaceAll(got, " ", "") != "a"+strings.Repeat(records, 20) {
			t.Errorf("records %q: got %q", records, got)
		}
	}
}

// A store whose nearly empty logs fill the disk, as earlier releases left them, makes room itself.
func TestOpenOnDiskFullOfLogs(t *testing.T) {
	disk, cfg := newDisk(), store.Config{Rand: rand.Uint64, LogSize: 10_000}
	for range 10 {
		s, err := store.Open(struct{ store.Files }{disk}, cfg, func([]byte) error { return nil }) // hides Truncate
		if err != nil {
			t.Fatal(err)
		}
		commit(t, s, "a")
	}
	disk.Room = 1 << 20
	disk.Room = usedSpace(disk)
	s, got := open(t, disk, cfg)
	if want := strings.Repeat("a", 10); strings.ReplaceAll(got, " ", "") != want {
		t.Errorf("got %q, want %q", got, want)
	}
	commit(t, s, "b")
	if err := compact(s, []byte("all")); err != nil {
		t.Error(err)
	}
}

// With the default sizes, a snapshot is due before the logs fill even a small disk.
func TestSmallDisk(t *testing.T) {
	disk := newDisk()
	disk.Room = 1 << 20
	s, _ := open(t, disk, store.Config{})
	state := bytes.Repeat([]byte("s"), 100<<10)
	for i := range 500 { // five times the size of the disk
		err := s.Commit(state[:10<<10], true)
		if err == nil && s.Due() {
			err = compact(s, state)
		}
		if err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
}

// Attempts to start a log that fail, at any step, do not each leave a file.
func TestFailedLogsAreRemoved(t *testing.T) {
	disk := newDisk()
	disk.Windows = true
	s, _ := open(t, disk, store.Config{LogSize: 1000})
	commit(t, s, "a")
	before := listFiles(disk, "log-")
	for range 50 {
		disk.Kill()
		disk.FailSync = 0
		s, _ = open(t, disk, store.Config{LogSize: 1000})
		disk.FailSync = 0.7
		if _, err := s.Snapshot(); err != nil && !slices.Equal(listFiles(disk, "log-"), before) {
			t.Fatalf("after %v: the logs are %q, want %q", err, listFiles(disk, "log-"), before)
		}
		disk.Kill()
		disk.FailSync = 0
		open(t, disk, store.Config{LogSize: 1000})
		before = listFiles(disk, "log-")
	}
}
