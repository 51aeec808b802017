package gossip

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Any node shows what all others say of themselves, and who says nothing.
func TestViews(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 40 * time.Millisecond, MaxDelay: 40 * time.Millisecond}})
		begin := time.Now()
		a, b := startOn(t, net, "a"), startOn(t, net, "b")
		startOn(t, net, "gone")
		startPuppet(t, net, "old", 0, 1, "a", "b")
		time.Sleep(10 * time.Second) // virtual time
		net.Crash("gone")
		set(t, &b.m, "k", "v")
		eventually(t, time.Minute, "it arrives", has(&a.m, "k", "v"))
		time.Sleep(time.Minute) // virtual time

		views := Views(t.Context(), a.Node)
		var lines []string
		for _, v := range views {
			lines = append(lines, v.Name+" "+v.State)
		}
		if want := []string{"a alive", "b alive", "gone failed", "old alive"}; !slices.Equal(lines, want) {
			t.Fatalf("%q, want %q", lines, want)
		}
		one, two, gone, old := views[0], views[1], views[2], views[3]
		if one.News < 40*time.Millisecond || one.News > 50*time.Millisecond || two.News != 0 {
			t.Errorf("news were %v old at a and %v at b, which had none", one.News, two.News)
		}
		if one.Received != 1 || two.Written != 1 || !slices.Equal(two.Links, []string{"a", "old"}) || len(two.Members) != 4 || !two.Clean || two.Spaces[0].Keys() != 1 {
			t.Errorf("a says %+v\nb says %+v", one, two)
		}
		if took := one.Started.Sub(begin); took < 0 || took > time.Second {
			t.Errorf("a says that it started %v after it did", took)
		}
		if gone.Error != "" || !gone.Started.IsZero() || !strings.Contains(old.Error, "no answer") {
			t.Errorf("%+v, and %+v", gone, old)
		}
		if by, at, ok := LastWrite(a.Node, "s", "k"); !ok || by != b.Status().Self || time.Since(at) > 2*time.Minute {
			t.Errorf("written by %v at %v, %v", by, at, ok)
		}
		if _, _, ok := LastWrite(a.Node, "s", "other"); ok {
			t.Error("somebody wrote what nobody did")
		}
	})
}
