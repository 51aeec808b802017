package engine_test

import (
	"fmt"
	"log"
	"math/rand"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// This example replaces the model of a space without blocking readers for long.
func ExampleEngine_AttachInSteps() {
	now := time.Now()
	e, err := engine.New(now, engine.Config{
		Self: clock.Replica{Node: "a", Epoch: 1}, Cluster: "example", Codec: wire.New("example"), Rand: rand.New(rand.NewSource(1)),
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := e.Attach("colors", new(model.Map[[]byte])); err != nil {
		log.Fatal(err)
	}
	if _, err := e.Write(now, "colors", []model.Draft{{Key: []byte("sky"), Value: []byte("blue")}}); err != nil {
		log.Fatal(err)
	}

	var mu sync.RWMutex // guards e; no other goroutine writes
	mu.Lock()
	retained := e.DetachSeq("colors")
	err = e.AttachInSteps("colors", new(model.Map[[]byte]), func(work func()) {
		mu.Unlock()
		defer mu.Lock()
		work()
	})
	mu.Unlock()
	if err != nil {
		log.Fatal(err)
	}
	for u := range retained { // needs no lock
		fmt.Printf("%s is %s\n", u.Key, u.Value)
	}
	// Output: sky is blue
}

// This example expires many values in several short calls.
func ExampleEngine_Overdue() {
	now := time.Now()
	e, err := engine.New(now, engine.Config{
		Self: clock.Replica{Node: "a", Epoch: 1}, Cluster: "example", Codec: wire.New("example"), Rand: rand.New(rand.NewSource(1)),
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := e.Attach("sessions", new(model.Map[[]byte])); err != nil {
		log.Fatal(err)
	}
	for i := range 1000 {
		now = now.Add(time.Millisecond)
		if _, err := e.Write(now, "sessions", []model.Draft{{Key: fmt.Append(nil, i), TTL: time.Minute}}); err != nil {
			log.Fatal(err)
		}
	}

	now = now.Add(time.Hour)
	expired := 0
	for more := true; more; more = e.Overdue(now, clock.TimestampOf(now)) {
		expired += len(e.Expire(now).Changed)
	}
	fmt.Println(expired)
	// Output: 1000
}
