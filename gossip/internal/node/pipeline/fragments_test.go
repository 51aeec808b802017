package pipeline

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

func TestAssemblerAcceptsAnyOrder(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		var want, all [][]byte
		for i := range 3 {
			msg := []byte(fmt.Sprint(i, r.Perm(r.IntN(100))))
			want = append(want, msg)
			parts := slices.Collect(fragments(msg, 2+r.IntN(20)))
			all = append(append(all, parts...), parts[0])
		}
		r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		var a assembler
		var got [][]byte
		for _, f := range all {
			if msg, err := a.add(time.Time{}, f); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			} else if msg != nil {
				got = append(got, msg)
			}
		}
		if slices.SortFunc(got, bytes.Compare); !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("seed %d: got %q, want %q", seed, got, want)
		}
	}
}

func TestAssemblerLimits(t *testing.T) {
	var a assembler
	now := time.Now()
	for _, size := range []int{2, 4 << 20} {
		msg := make([]byte, size)
		for range maxPartial + 1 {
			for f := range fragments(msg, 2) {
				if _, err := a.add(now, f); err != nil {
					t.Fatal(err)
				}
				break
			}
		}
		if len(a.partial) > maxPartial || a.bytes > maxPartialBytes {
			t.Errorf("kept %d messages and %d bytes, want at most %d and %d", len(a.partial), a.bytes, maxPartial, maxPartialBytes)
		}
	}
	if a.trim(now.Add(2 * partialTimeout)); len(a.partial) != 0 || a.bytes != 0 {
		t.Errorf("kept %d messages and %d bytes after the timeout, want none", len(a.partial), a.bytes)
	}
	const head = "\xc1message1"
	for name, sequence := range map[string][]string{
		"short":         {head},
		"index":         {head + "\x00\x02\x00\x02"},
		"count":         {head + "\x00\x00\xff\xff"},
		"changed count": {head + "\x00\x00\x00\x02", head + "\x00\x02\x00\x03"},
		"size":          {head + "\x00\x00\x00\x02" + string(make([]byte, MaxMessage+1))},
	} {
		var err error
		for _, f := range sequence {
			_, err = a.add(now, []byte(f))
		}
		if !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", name, err)
		}
	}
}
