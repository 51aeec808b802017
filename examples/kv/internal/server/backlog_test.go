//go:build long || race

package server

import (
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func TestBacklogCoalesces(t *testing.T) {
	// An empty string stands for a missing value.
	ch := func(key, old, value string) change {
		return change{Key: key, Old: []byte(old), Existed: old != "", Value: []byte(value), Deleted: value == ""}
	}
	for name, tt := range map[string]struct {
		changes       []change
		skipUnchanged bool
		want          []string
	}{
		"latest position":      {changes: []change{ch("a", "", "1"), ch("b", "", "1"), ch("a", "1", "2")}, want: []string{"b=1", "a=2"}},
		"created and deleted":  {changes: []change{ch("a", "", "1"), ch("a", "1", "")}, want: []string{"a=1", "a="}},
		"deleted twice":        {changes: []change{ch("a", "1", ""), ch("a", "", "2"), ch("a", "2", "")}, want: []string{"a="}},
		"restored":             {changes: []change{ch("a", "1", "2"), ch("a", "2", "1")}, want: []string{"a=1"}},
		"restored and skipped": {changes: []change{ch("a", "1", "2"), ch("a", "2", "1")}, skipUnchanged: true, want: []string{"a=2", "a=1"}},
		"across the marker":    {changes: []change{ch("a", "", "1"), {StateEnd: true}, ch("a", "1", "2")}, want: []string{"a=1", "=", "a=2"}},
	} {
		var b backlog
		for _, c := range tt.changes {
			b.push(c, tt.skipUnchanged)
		}
		var got []string
		for !b.isEmpty() {
			c := b.pop()
			got = append(got, c.Key+"="+string(c.Value))
		}
		if !slices.Equal(got, tt.want) || b.bytes != 0 {
			t.Errorf("%s: got %q with %d bytes left, want %q and 0", name, got, b.bytes, tt.want)
		}
	}
}

func TestBacklogKeepsFewUndoneChanges(t *testing.T) {
	var b backlog
	for i := range 10 * maxUndone {
		b.push(change{Key: fmt.Sprint(i), Value: []byte("v")}, false)
		b.push(change{Key: fmt.Sprint(i), Existed: true, Deleted: true}, false)
	}
	if got := b.changes.Len(); got != 2*maxUndone {
		t.Errorf("the backlog has %d changes, want %d", got, 2*maxUndone)
	}
}

// readSizes reads all events of a stream in a synctest bubble, and returns the size of each key's last value.
func readSizes(t *testing.T, cur *cursor) map[string]int {
	t.Helper()
	sizes := map[string]int{}
	for {
		synctest.Wait()
		text, _ := cur.next(nil)
		if len(text) == 0 {
			return sizes
		}
		for _, piece := range text {
			if _, data, ok := strings.Cut(piece, "\ndata: "); ok {
				var c api.Change
				if err := json.Unmarshal([]byte(data), &c); err != nil {
					t.Fatal(err)
				}
				sizes[c.Key] = len(c.Value)
			}
		}
	}
}

// Detached streams that exceed the budget cannot be resumed. The others miss nothing.
func TestDetachedStreamsShareBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const large, count, size = 12, 20, 100_000
		node, keys := kvtest.StartMemoryNode(t, gossip.SpaceConfig{})
		table := newStreamTable(t.Context(), keys, node.Synced)
		detached := func(config streamConfig) (resume func() *cursor) {
			cur, err := table.create(config, func() {})
			if err != nil {
				t.Fatal(err)
			}
			table.release(cur)
			time.Sleep(time.Second)
			return func() *cursor { return table.resume(cur.stream.token+"-0", config, func() {}) }
		}
		resumeSmall := detached(streamConfig{prefix: "0"})
		var resumeLarge []func() *cursor
		for i := range large {
			resumeLarge = append(resumeLarge, detached(streamConfig{skipUnchanged: i%2 == 0}))
		}
		for round := range 2 {
			for i := range count {
				if err := keys.Set(t.Context(), fmt.Sprint(i), make([]byte, size+round)); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
		}

		if resumeSmall() == nil {
			t.Error("large streams displaced a small one")
		}
		var resumed []*cursor
		for _, resume := range resumeLarge {
			if cur := resume(); cur != nil {
				resumed = append(resumed, cur)
			}
		}
		if n, most := len(resumed), maxDetachedBytes/(count*size); n < 2 || n > most {
			t.Fatalf("%d large streams were resumed, want 2 to %d", n, most)
		}
		for _, cur := range resumed[:2] {
			sizes := readSizes(t, cur)
			for i := range count {
				if got := sizes[fmt.Sprint(i)]; got != size+1 {
					t.Errorf("after resuming, key %d has %d bytes, want %d", i, got, size+1)
				}
			}
		}
		if got := table.detachedBytes.Load(); got != 0 {
			t.Errorf("%d bytes count toward the budget with no stream detached", got)
		}
	})
}

// A detached stream can fill its backlog long after its client has gone. Dropping it must release that memory too.
func TestEvictionReleasesMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100_000
		node, keys := kvtest.StartMemoryNode(t, gossip.SpaceConfig{})
		table := newStreamTable(t.Context(), keys, node.Synced)
		cur, err := table.create(streamConfig{}, func() {})
		if err != nil {
			t.Fatal(err)
		}
		table.release(cur)
		time.Sleep(time.Second) // virtual time, in which the memory of the connection is released

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range maxDetachedBytes/size + 1 {
			if err := keys.Set(t.Context(), fmt.Sprint(i), make([]byte, size)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if got := table.detachedBytes.Load(); got != 0 {
			t.Fatalf("the stream still holds %d bytes, want 0", got)
		}
		runtime.ReadMemStats(&after)
		if after.NumForcedGC == before.NumForcedGC {
			t.Error("no garbage was collected after the stream was dropped")
		}
	})
}

// Events that many streams have sent count toward the budget once, so clients that missed nothing can all resume.
func TestSharedEventsCountOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, count, size = 100, 10, 20_000
		node, keys := kvtest.StartMemoryNode(t, gossip.SpaceConfig{})
		for i := range count {
			if err := keys.Set(t.Context(), fmt.Sprint(i), make([]byte, size)); err != nil {
				t.Fatal(err)
			}
		}
		table := newStreamTable(t.Context(), keys, node.Synced)
		var lastIDs []string
		for range clients {
			cur, err := table.create(streamConfig{}, func() {})
			if err != nil {
				t.Fatal(err)
			}
			readSizes(t, cur)
			table.release(cur)
			lastIDs = append(lastIDs, fmt.Sprint(cur.stream.token, "-", cur.pos))
		}
		if got := table.detachedBytes.Load(); got < size || got > maxBufferedBytes {
			t.Errorf("%d bytes count toward the budget, want those of one stream", got)
		}
		for i, id := range lastIDs {
			if table.resume(id, streamConfig{}, func() {}) == nil {
				t.Fatalf("client %d cannot resume", i)
			}
		}
		if got := table.detachedBytes.Load(); got != 0 {
			t.Errorf("%d bytes count toward the budget with no stream detached", got)
		}
	})
}
