package store_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
)

const (
	firstFrame = 128 // offset in a backup
	frameHead  = 24
	atLength   = 16 // offset in a frame
	mib        = 1 << 20
)

func TestDamagedLength(t *testing.T) {
	testutil.Subprocess(t, func(t *testing.T) {
		withLength := func(b []byte, frame int, length uint32) []byte {
			b = bytes.Clone(b)
			binary.LittleEndian.PutUint32(b[frame+atLength:], length)
			return b
		}
		rest := strings.Repeat("x", 9*mib)
		backup, small := newBackup(t, "first", rest), newBackup(t, "first")
		straddling := newBackup(t, rest[:mib-5], rest) // the second frame starts at the end of a piece
		badSum := withLength(backup, firstFrame, math.MaxUint32)
		badSum[firstFrame+atLength+4]++
		for name, tt := range map[string]struct {
			backup []byte
			want   string
			max    uint64
		}{
			"beyond the end":  {withLength(backup, firstFrame, math.MaxUint32), "length of part 0 is corrupt: it is 4294967295, but the part has 5 bytes", 2 * mib},
			"within the file": {withLength(backup, firstFrame, 8*mib), "length of part 0 is corrupt", 2 * mib},
			"too short":       {withLength(backup, firstFrame, 1), "part 0 is corrupt", mib},
			"straddling":      {withLength(straddling, firstFrame, 20*mib), "the part has 1048571 bytes", 3 * mib},
			"last frame":      {withLength(small, len(small)-frameHead, 1), "length of part 1 is corrupt", mib},
			"with checksum":   {badSum, "length of part 0 is corrupt", 11 * mib},
			"no more frames":  {slices.Concat(badSum[:firstFrame+frameHead], []byte(rest)), "length of part 0 is probably corrupt", 11 * mib},
			"cut off":         {backup[:8*mib], "cut off", 9 * mib},
		} {
			var err error
			used := testutil.Allocated(func() {
				err = store.ReadBackup(bytes.NewReader(tt.backup), func([]byte) error { return nil })
			})
			if !errors.Is(err, store.ErrDamaged) || !strings.Contains(err.Error(), tt.want) || used > tt.max {
				t.Errorf("%s: got %v after allocating %d bytes, want %q and at most %d", name, err, used, tt.want, tt.max)
			}
		}
	})
}

// A part can have any size, and can contain the bytes that start the next frame.
func TestLargeParts(t *testing.T) {
	nextHead := string(newBackup(t, "")[firstFrame:][:8]) + "\x01\x00\x00\x00\x00\x00\x00\x00"
	for _, size := range []int{mib - 1, mib, mib + 1, 2 * mib} {
		want := []string{nextHead + strings.Repeat("x", size-len(nextHead)), "last"}
		var got []string
		err := store.ReadBackup(bytes.NewReader(newBackup(t, want...)), func(b []byte) error {
			got = append(got, string(b))
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("a part of %d bytes: got %d parts and %v, want the 2 that were written", size, len(got), err)
		}
	}
}
