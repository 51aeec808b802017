package sealed_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// start starts a node on an in-memory network.
func start(network *memnet.Network, name string) *gossip.Node {
	endpoint, err := network.Join(name)
	if err != nil {
		log.Fatal(err)
	}
	node, err := gossip.Start(context.Background(), gossip.Config{Name: name, Transport: endpoint})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// randomKey returns a new key. A real program loads its keys with sealed.LoadKeyring.
func randomKey() []byte {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	return key
}

// Two nodes have a value, but only the one with the key can read it.
func Example() {
	type Login struct{ User, Password string }
	ctx, network := context.Background(), memnet.New(memnet.Config{})
	a, b := start(network, "a"), start(network, "b")
	defer a.Close()
	defer b.Close()

	keys, err := sealed.NewKeyring(randomKey())
	if err != nil {
		log.Fatal(err)
	}
	withKey, errA := sealed.Attach[Login](a, "secrets", keys, nil)
	withoutKey, errB := sealed.Attach[Login](b, "secrets", nil, nil)
	if err := errors.Join(errA, errB); err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(withKey.Set(ctx, "db", Login{"app", "hunter2"}), a.Confirm(ctx, 2)); err != nil {
		log.Fatal(err)
	}

	fmt.Println(withKey.Get("db"))
	_, _, err = withoutKey.Get("db")
	fmt.Println(withoutKey.Len(), errors.Is(err, sealed.ErrNoKey))
	// Output:
	// {app hunter2} true <nil>
	// 1 true
}

// A key rotation has three steps. In a cluster, finish each on all key holders before starting the next.
// Pause other writers while resealing, because Reseal undoes a change that has not arrived yet.
func ExampleMap_Reseal() {
	ctx, node := context.Background(), start(memnet.New(memnet.Config{}), "a")
	defer node.Close()
	must := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	previous, next := randomKey(), randomKey()
	keys, err := sealed.NewKeyring(previous)
	must(err)
	secrets, err := sealed.Attach[string](node, "secrets", keys, nil)
	must(err)
	must(secrets.Set(ctx, "db", "hunter2"))

	must(keys.SetKeys(previous, next)) // 1: add the new key
	must(keys.SetKeys(next, previous)) // 2: put it first, and reseal
	fmt.Println("stale:", slices.Collect(secrets.Stale()))
	for key := range secrets.Stale() {
		must(secrets.Reseal(ctx, key))
	}
	must(node.Confirm(ctx, 1)) // the number of nodes; gossip.All omits those that have been cut off for long
	fmt.Println("stale:", slices.Collect(secrets.Stale()))
	must(keys.SetKeys(next)) // 3: remove the old key

	fmt.Println(secrets.Get("db"))
	// Output:
	// stale: [db]
	// stale: []
	// hunter2 true <nil>
}
