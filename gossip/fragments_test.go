package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// countWarnings returns a logger that counts the messages that contain the given text.
func countWarnings(text string) (*slog.Logger, *atomic.Int32) {
	var n atomic.Int32
	return slog.New(lineHandler(func(line string) {
		if strings.Contains(line, text) {
			n.Add(1)
		}
	})), &n
}

// An update that exceeds the transport's limit arrives, and so do the updates after it.
func TestUpdateTooLargeForTransport(t *testing.T) {
	for name, tt := range map[string]struct {
		net        memnet.Config
		size       int
		roundsOnly bool
	}{
		"default limit": {memnet.Config{}, 5 << 20, false},
		"small limit":   {memnet.Config{MaxStream: 8 << 10}, 500 << 10, false},
		"rounds only":   {memnet.Config{MaxStream: 64 << 10}, 500 << 10, true},
		"datagram":      {memnet.Config{MaxDatagram: 300}, 500, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(tt.net)
				log, warnings := countWarnings("too large for the transport")
				use := func(c *Config) { c.MaxUpdate, c.RoundsOnly, c.Logger = 8<<20, tt.roundsOnly, log }
				a, b := startOn(t, net, "a", use), startOn(t, net, "b", use)
				set(t, &a.m, "large", "not yet")
				eventually(t, time.Minute, "b has the first value", has(&b.m, "large", "not yet"))
				value := strings.Repeat("v", tt.size)
				set(t, &a.m, "large", value)
				set(t, &a.m, "small", "v")
				late := startOn(t, net, "late", use)
				for _, p := range []*peer{b, late} {
					eventually(t, time.Minute, "both updates arrive", func() bool { return has(&p.m, "large", value)() && has(&p.m, "small", "v")() })
				}
				eventually(t, time.Second, "a warning is logged", func() bool { return warnings.Load() > 0 })
			})
		})
	}
}

// The two ends of a swim link need not agree on MaxStream.
func TestUpdateTooLargeForSwim(t *testing.T) {
	t.Parallel()
	log, warnings := countWarnings("larger than MaxStream")
	a, err := Start(t.Context(), Config{Name: "a", Bind: testutil.Loopback() + ":0"})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	tr, err := swim.Start(t.Context(), swim.Config{Name: "b", Bind: testutil.Loopback() + ":0", Join: []string{a.Status().Addr}, MaxStream: 64 << 10, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	b, err := Start(t.Context(), Config{Name: "b", Transport: tr})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	var ofA, ofB model.Map[string]
	attach(t, a, "s", &ofA)
	attach(t, b, "s", &ofB)
	for i, m := range []*model.Map[string]{&ofA, &ofB} {
		set(t, m, fmt.Sprint("large", i), strings.Repeat("v", 500<<10))
		set(t, m, fmt.Sprint("small", i), "v")
	}
	testutil.Eventually(t, "both have all updates", func() bool { return ofA.Len() == 4 && ofB.Len() == 4 })
	testutil.Eventually(t, "the receiver logs a warning", func() bool { return warnings.Load() > 0 })
}

func TestAssemblerTakesAnyOrder(t *testing.T) {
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
			t.Errorf("kept %d messages and %d bytes", len(a.partial), a.bytes)
		}
	}
	if a.trim(now.Add(2 * partialTimeout)); len(a.partial) != 0 || a.bytes != 0 {
		t.Errorf("kept %d messages and %d bytes after the timeout", len(a.partial), a.bytes)
	}
	const head = "\xc1message1"
	for name, sequence := range map[string][]string{
		"short":         {head},
		"index":         {head + "\x00\x02\x00\x02"},
		"count":         {head + "\x00\x00\xff\xff"},
		"changed count": {head + "\x00\x00\x00\x02", head + "\x00\x02\x00\x03"},
		"size":          {head + "\x00\x00\x00\x02" + string(make([]byte, maxStream+1))},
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
