package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startTwo starts a cluster of two nodes, which stand in for two servers.
func startTwo(ctx context.Context) (here, there *gossip.Node) {
	here, err := gossip.Start(ctx, gossip.Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	there, err = gossip.Start(ctx, gossip.Config{Name: "b", Bind: "127.0.0.1:0", Join: []string{here.Status().Addr}})
	if err != nil {
		log.Fatal(err)
	}
	return here, there
}

// This example implements feature flags. An operator sets a flag on any node, and each server reads
// it from its local node. Of two concurrent changes to one flag, the later replaces the whole flag.
func Example_featureFlags() {
	type flag struct {
		On    bool
		Teams []string // nil means all teams
	}
	ctx := context.Background()
	here, there := startTwo(ctx)
	defer here.Close()
	defer there.Close()
	var operator, flags model.Map[flag]
	if err := errors.Join(here.Attach("flags", &operator), there.Attach("flags", &flags)); err != nil {
		log.Fatal(err)
	}
	isOn := func(name, team string) bool {
		f, _ := flags.Get(name) // an unset flag is off
		return f.On && (f.Teams == nil || slices.Contains(f.Teams, team))
	}

	if err := operator.Set(ctx, "new-search", flag{On: true, Teams: []string{"red"}}); err != nil {
		log.Fatal(err)
	}
	for c := range flags.Watch(ctx, model.WatchConfig{State: true}) {
		fmt.Println(c.Key, "has changed")
		break // a real program would keep watching
	}
	fmt.Println(isOn("new-search", "red"), isOn("new-search", "blue"), isOn("dark-mode", "red"))
	// Output:
	// new-search has changed
	// true false false
}

// This example implements a rate limit that all servers share. Each user has one counter per
// minute, which expires shortly afterward. One server never lets more requests through than the
// limit. Several servers together can, because each counts the requests of the others only once it
// has heard of them.
//
// With Config.Dir, each accepted request waits for the disk by default; see Config.Sync.
func Example_rateLimit() {
	const limit = 3
	ctx := context.Background()
	here, there := startTwo(ctx)
	defer here.Close()
	defer there.Close()
	var requests, elsewhere model.Counter
	if err := errors.Join(here.Attach("requests", &requests), there.Attach("requests", &elsewhere)); err != nil {
		log.Fatal(err)
	}
	errLimit := errors.New("too many requests")
	belowLimit := func(count int64) error {
		if count >= limit {
			return errLimit
		}
		return nil
	}
	allow := func(user string, now time.Time) bool {
		_, err := requests.AddIf(ctx, user+now.UTC().Format("/15:04"), 1, 2*time.Minute, belowLimit)
		return err == nil
	}

	now := time.Date(2026, 1, 2, 15, 4, 0, 0, time.UTC)
	if err := elsewhere.AddTTL(ctx, "amy/15:04", 1, 2*time.Minute); err != nil {
		log.Fatal(err)
	}
	for range requests.Watch(ctx, model.WatchConfig{State: true}) {
		break // the write has arrived
	}
	fmt.Println(allow("amy", now), allow("amy", now), allow("amy", now), allow("ben", now))
	fmt.Println(allow("amy", now.Add(time.Minute)))
	// Output:
	// true true false true
	// true
}

// This example implements service discovery. Each server publishes the address of its service, and
// the entry disappears when the server fails or leaves. Detecting a crash takes seconds, so clients
// must be prepared to try another address.
func Example_discovery() {
	type service struct{ Name, Addr string }
	ctx := context.Background()
	here, there := startTwo(ctx)
	defer here.Close()
	defer there.Close()
	var services, others model.Presence[service]
	if err := errors.Join(here.Attach("services", &services), there.Attach("services", &others)); err != nil {
		log.Fatal(err)
	}

	if err := others.Set(ctx, service{"mail", "10.0.0.2:25"}); err != nil {
		log.Fatal(err)
	}
	for c := range services.Watch(ctx, model.WatchConfig{State: true}) {
		if c.Gone {
			fmt.Println(c.Node, "is gone")
			break // a real program would keep watching
		}
		fmt.Println(c.Node, "has", c.Value.Name, "at", c.Value.Addr)
		if err := there.Leave(ctx); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// b has mail at 10.0.0.2:25
	// b is gone
}

// This example invalidates caches. A server that changes a database row writes the row's key to a
// map, and every server that watches the map evicts its cached copy. Cache entries must also expire:
// a partition delays the notice, and a crash of the writer can lose it.
func Example_cacheInvalidation() {
	const cached = time.Hour // the maximum lifetime of a cache entry
	ctx := context.Background()
	here, there := startTwo(ctx)
	defer here.Close()
	defer there.Close()
	var writer, changed model.Map[time.Time]
	if err := errors.Join(here.Attach("changed", &writer), there.Attach("changed", &changed)); err != nil {
		log.Fatal(err)
	}
	cache := map[string]string{"user/1": "amy", "user/2": "ben"}

	if err := writer.SetTTL(ctx, "user/1", time.Now(), cached); err != nil {
		log.Fatal(err)
	}
	for c := range changed.Watch(ctx, model.WatchConfig{State: true}) {
		delete(cache, c.Key)
		break // a real program would keep watching
	}
	fmt.Println(cache)
	// Output: map[user/2:ben]
}

// A load balancer sends each request to any node. Confirm ensures that an order survives the crash of
// one node, and Await that the user's next page shows it. Neither prevents a concurrent write to the
// same key from replacing the order, so each order has its own key.
func ExampleNode_Confirm() {
	ctx := context.Background()
	here, there := startTwo(ctx)
	defer here.Close()
	defer there.Close()
	var orders, list model.Map[int]
	if err := errors.Join(here.Attach("orders", &orders), there.Attach("orders", &list)); err != nil {
		log.Fatal(err)
	}

	if err := orders.Set(ctx, "order-17", 3); err != nil {
		log.Fatal(err)
	}
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := here.Confirm(soon, 2); err != nil {
		log.Fatal(err) // the outcome is unknown, because the write is not undone
	}
	cookie := here.Token()

	if err := there.Await(soon, cookie); err != nil {
		log.Print("this page may be old: ", err)
	}
	fmt.Println(list.Get("order-17"))
	// Output: 3 true
}
