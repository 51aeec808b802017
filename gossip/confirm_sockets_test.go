package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Many who write at the same time share the inquiries, and each reads at another node what was confirmed,
// or what its token stands for. One node has a disk, and one gets its updates in rounds.
func TestConfirmOnSockets(t *testing.T) {
	t.Parallel()
	nodes, maps := make([]*gossip.Node, 4), make([]*model.Map[string], 4)
	for i := range nodes {
		cfg := gossip.Config{Name: fmt.Sprint("n", i), Interval: 100 * time.Millisecond, RoundsOnly: i == 3}
		if i > 0 {
			cfg.Join = []string{nodes[0].Status().Addr}
		}
		if i == 1 {
			cfg.Dir = t.TempDir()
		}
		nodes[i], maps[i] = start(t, cfg)
	}
	testutil.Eventually(t, "they know each other", func() bool {
		for _, n := range nodes {
			if n.Status().Peers != len(nodes)-1 {
				return false
			}
		}
		return true
	})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var writers sync.WaitGroup
	for w := range 16 {
		writers.Go(func() {
			for i := range 20 {
				here, there, key := (w+i)%4, (w+i+1+i%3)%4, fmt.Sprint(w, "/", i)
				err := maps[here].Set(ctx, key, "v")
				if i%2 == 0 {
					err = errors.Join(err, gossip.Confirm(ctx, nodes[here], gossip.All))
				} else {
					err = errors.Join(err, gossip.Await(ctx, nodes[there], gossip.Token(nodes[here])))
				}
				if _, ok := maps[there].Get(key); !ok || err != nil {
					t.Errorf("%s, written at n%d, read at n%d: %t, %v", key, here, there, ok, err)
				}
			}
		})
	}
	writers.Wait()
}

// A service runs behind a load balancer, which sends each request to any of its nodes. What a user has
// changed is there when the next page is shown; an order is taken only if another node has it, too.
func ExampleConfirm() {
	ctx := context.Background()
	here, there := startTwo(ctx)
	defer here.Close()
	defer there.Close()
	var orders, list model.Map[int]
	if err := errors.Join(here.Attach("orders", &orders), there.Attach("orders", &list)); err != nil {
		log.Fatal(err)
	}

	if err := orders.Set(ctx, "tea", 3); err != nil {
		log.Fatal(err)
	}
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := gossip.Confirm(soon, here, 2); err != nil {
		log.Fatal(err) // say that it is not certain: the order is not taken back
	}
	cookie := gossip.Token(here)

	if err := gossip.Await(soon, there, cookie); err != nil {
		log.Print("this page may be old: ", err)
	}
	fmt.Println(list.Get("tea"))
	// Output: 3 true
}
