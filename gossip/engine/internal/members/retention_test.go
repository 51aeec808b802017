package members

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A process that has not seen a node fail holds tombstones for it, for a time that depends on the node's seat. The census
// notices the end of that time without a Touch.
func TestHold(t *testing.T) {
	const forever = time.Hour
	start := time.Unix(1e9, 0)
	exclusion := func(failed time.Duration) message.Seat {
		return message.Seat{Node: "d", Turn: uint64(excluded), Failed: clock.TimestampOf(start.Add(failed))}
	}
	for _, tt := range []struct {
		name string
		seat message.Seat
		want time.Duration // RemoveAfter is a minute
	}{
		{"not excluded yet", message.Seat{Node: "d"}, forever},
		{"excluded", exclusion(-20 * time.Second), 40 * time.Second},
		{"excluded long ago", exclusion(-time.Hour), 0},
		{"excluded by force", WithoutRetention(exclusion(0)), 0},
		{"excluded after a wrong clock", exclusion(1000 * time.Hour), time.Minute},
	} {
		k := newCluster()
		k.replicas = append(k.replicas, Replica{ID: id("d", 1), Version: 1, Horizon: 1, Head: 1})
		k.seats.Merge(hasher, tt.seat, 9)
		c := k.census()
		var held time.Duration
		for ; held < forever; held += 10 * time.Second {
			now := start.Add(held)
			v := c.View(Moment{Now: now, RemoveBefore: clock.TimestampOf(now.Add(-c.RemoveAfter))})
			if !v.Has(Absent) {
				break
			}
		}
		if held != tt.want {
			t.Errorf("%s: tombstones are held for %v, want %v", tt.name, held, tt.want)
		}
	}
}
