package record_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
)

func TestDamagedCount(t *testing.T) {
	testutil.Subprocess(t, func(t *testing.T) {
		const size = 1 << 20
		names := store.AppendRecord(nil, 2, []byte{1, 1, 'a', 1, 1, 's'})
		update := []byte{1 | 2 | 8, 0, 0, 0, 2, 2, 0, 0} // an update, up to its context
		for name, tt := range map[string]struct {
			record store.Type
			before []byte // the fields before the count
			filler byte
		}{
			"replicas":     {2, nil, 0},
			"context":      {4, update, 0},
			"dependencies": {4, slices.Concat(update, []byte{0}), 0},
			"epochs":       {10, []byte{0, 0, 0, 0, 0}, 0x80},
		} {
			data := slices.Concat(tt.before, binary.AppendUvarint(nil, size), bytes.Repeat([]byte{tt.filler}, size))
			b := store.AppendRecord(slices.Clone(names), tt.record, data)
			var err error
			if used := testutil.Allocated(func() { _, err = decode(b) }); !errors.Is(err, store.ErrDamaged) || used > size {
				t.Errorf("%s: got %v after allocating %d bytes, want ErrDamaged and at most %d", name, err, used, size)
			}
		}
	})
}
