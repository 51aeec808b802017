package gossip_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// What is counted for a while, and elements that are in a set for a while, are gone on all nodes
// at once, and nothing stays of them. What comes later counts, also where the old is known still.
func TestCountersAndSetsExpire(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		names := []string{"a", "b", "c"}
		cluster := gossiptest.Start(t, names...)
		var hits [3]model.Counter
		var tags [3]model.Set[string]
		for i, name := range names {
			if err := cluster.Node(name).Attach("hits", &hits[i]); err != nil {
				t.Fatal(err)
			}
			if err := cluster.Node(name).Attach("tags", &tags[i]); err != nil {
				t.Fatal(err)
			}
		}
		ctx, begin := t.Context(), time.Now()
		do := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		shows := func(when time.Duration, want string) {
			t.Helper()
			time.Sleep(time.Until(begin.Add(when))) // virtual time
			synctest.Wait()
			for i := range names {
				got := fmt.Sprint(maps.Collect(hits[i].All()), hits[i].Len(), slices.Collect(tags[i].All("post")), tags[i].Len("post"))
				if got != want {
					t.Errorf("after %v %s shows %s, want %s", when, names[i], got, want)
				}
			}
		}
		do(hits[0].AddTTL(ctx, "home", 1, 5*time.Second))
		do(hits[0].AddTTL(ctx, "home", 1, 10*time.Second))
		do(tags[0].AddTTL(ctx, "post", 10*time.Second, "go", "gossip"))
		time.Sleep(5 * time.Second) // virtual time
		do(hits[1].AddTTL(ctx, "home", 3, 10*time.Second))
		do(tags[1].Add(ctx, "post", "go"))
		shows(9*time.Second, "map[home:5] 1 [go gossip] 2")
		cluster.Partition([]string{"c"})
		shows(11*time.Second, "map[home:3] 1 [go] 1")
		shows(16*time.Second, "map[] 0 [go] 1")
		do(hits[0].AddTTL(ctx, "home", 1, time.Minute))
		do(hits[0].Add(ctx, "home", 7))
		cluster.Heal()
		cluster.Agree()
		shows(30*time.Second, "map[home:8] 1 [go] 1")
		shows(2*time.Minute, "map[home:7] 1 [go] 1")
		time.Sleep(10 * time.Minute) // virtual time
		for _, s := range cluster.Node("c").Status().Spaces {
			if s.Updates != 1 {
				t.Errorf("%+v: what has expired is kept", s)
			}
		}
	})
}
