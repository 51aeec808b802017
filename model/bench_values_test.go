//go:build long

package model_test

import (
	"net/netip"
	"testing"
)

// BenchmarkMapGetFields is like BenchmarkMapGet, for structs with a field that the codec leaves to
// the msgpack package.
func BenchmarkMapGetFields(b *testing.B) {
	type state int
	type withEnum struct {
		Name  string
		State state
	}
	type withAddress struct {
		Name string
		Addr netip.AddrPort
	}
	type withMap struct {
		Name   string
		Limits map[string]int
	}

	b.Run("enum", func(b *testing.B) { benchmarkMapGet(b, withEnum{"web", 2}) })
	b.Run("address", func(b *testing.B) { benchmarkMapGet(b, withAddress{"web", netip.MustParseAddrPort("127.0.0.1:80")}) })
	b.Run("map", func(b *testing.B) { benchmarkMapGet(b, withMap{"web", map[string]int{"a": 1, "b": 2, "c": 3}}) })
}
