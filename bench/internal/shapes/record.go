package shapes

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

// itemSize is the number of bytes that count as one item when costs are compared.
const itemSize = cluster.KeySize + cluster.ValueSize

// A record is a key and its value. Data types without values store the whole text instead.
type record struct {
	number  int
	text    string // the key, followed by the value
	keySize int
}

func (r record) key() string   { return r.text[:r.keySize] }
func (r record) value() string { return r.text[r.keySize:] }

// A layout gives the sizes of a record in bytes. The key has at least 16, and the sum is even.
type layout struct{ key, value int }

var plainLayout = layout{cluster.KeySize, cluster.ValueSize}

// record returns the record with the given number. It consists of random hexadecimal digits, so it
// is valid text, and compresses to about half its size. Keys are distinct, and in no particular
// order.
func (l layout) record(number int) record {
	const oddMultiplier = 0x9e3779b97f4a7c15 // maps distinct numbers to distinct products
	size := (l.key + l.value) / 2
	raw := binary.BigEndian.AppendUint64(make([]byte, 0, size+8), uint64(number)*oddMultiplier)

	rng := rand.NewPCG(uint64(number), 0)
	for len(raw) < size {
		raw = binary.BigEndian.AppendUint64(raw, rng.Uint64())
	}
	return record{number, hex.EncodeToString(raw[:size]), l.key}
}

// records returns the records with numbers from first up to, but not including, end.
func (l layout) records(first, end int) []record {
	records := make([]record, end-first)
	for i := range records {
		records[i] = l.record(first + i)
	}
	return records
}
