package disk_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
)

func init() { children["descriptors"] = writeWithoutDescriptors }

// writeWithoutDescriptors takes every free file descriptor before each write.
func writeWithoutDescriptors(dir string) error {
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 64, Max: 64}); err != nil {
		return err
	}
	n, err := openNode(dir, disk.Config{Files: small})
	if err != nil {
		return err
	}
	n.pad = make([]byte, 4000)
	var taken []*os.File
	for i := 0; i < 40 || n.Stats().Snapshots < 2; i++ {
		release := n.BlockOpens()
		for err = nil; err == nil; {
			var f *os.File
			if f, err = os.Open(os.DevNull); err == nil {
				taken = append(taken, f)
			}
		}
		release()
		if !errors.Is(err, syscall.EMFILE) {
			return err
		}
		_, p := n.write(1)
		if err := n.Wait(context.Background(), p); err != nil {
			return fmt.Errorf("write %d: %w", i, err)
		}
	}
	if err := n.Close(); err != nil {
		return err
	}
	for _, f := range taken {
		f.Close()
	}
	again, err := openNode(dir, disk.Config{Files: small})
	if err != nil {
		return err
	}
	if !maps.Equal(again.last, n.last) {
		return fmt.Errorf("stored %v, want %v", again.last, n.last)
	}
	return again.Close()
}

// A store starts logs and writes snapshots while the rest of the process holds every descriptor.
func TestNoDescriptorsLeft(t *testing.T) {
	if err := child(t, "descriptors", t.TempDir()).Run(); err != nil {
		t.Error(err)
	}
}
