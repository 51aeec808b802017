package disk

import (
	"syscall"
	"testing"
)

func TestBlockSize(t *testing.T) {
	if got := blockSize(&syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096}); got != 4096 {
		t.Errorf("got %v, want the fragment size", got)
	}
	if got := blockSize(&syscall.Statfs_t{Bsize: 512}); got != 512 {
		t.Errorf("got %v without a fragment size, want the block size", got)
	}
}
