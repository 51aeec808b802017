package tests

import (
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkMapGet measures Get on a map of 10,000 keys. BenchmarkGet in package gossip includes the
// overhead of a node.
func BenchmarkMapGet(b *testing.B) {
	b.Run("string", func(b *testing.B) { benchmarkMapGet(b, "value") })
	b.Run("int", func(b *testing.B) { benchmarkMapGet(b, 1_000_000) })
	b.Run("struct", func(b *testing.B) {
		type user struct {
			Name string
			Age  int
		}
		benchmarkMapGet(b, user{"amy", 30})
	})
}

func benchmarkMapGet[V any](b *testing.B, value V) {
	var m model.Map[V]
	testhost.Attach(&m)
	keys := make([]string, 10_000)
	for i := range keys {
		keys[i] = fmt.Sprint("key/", i)
		if err := m.Set(ctx, keys[i], value); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, ok := m.Get(keys[i%len(keys)]); !ok {
			b.Fatal("a key is missing")
		}
	}
}
