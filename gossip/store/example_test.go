package store_test

import (
	"fmt"
	"log"
	"math/rand"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/storetest"
)

// This example commits a record, simulates a power failure, and reads the record back.
func Example() {
	disk := storetest.NewDisk(rand.New(rand.NewSource(1))) // a simulated disk; package disk uses real files
	show := func(records []byte) error {
		for len(records) > 0 {
			t, data, rest, err := store.ReadRecord(records)
			if err != nil {
				return err
			}
			fmt.Printf("type %d: %s\n", t, data)
			records = rest
		}
		return nil
	}

	s, err := store.Open(disk, store.Config{Rand: rand.Uint64}, show)
	if err != nil {
		log.Fatal(err)
	}
	if err := s.Commit(store.AppendRecord(nil, 2, []byte("colour is blue")), true); err != nil {
		log.Fatal(err)
	}

	disk = disk.Crash()
	if _, err := store.Open(disk, store.Config{Rand: rand.Uint64}, show); err != nil {
		log.Fatal(err)
	}
	// Output: type 2: colour is blue
}
