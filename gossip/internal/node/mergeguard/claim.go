package mergeguard

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// A claim describes a node to one that may belong to another cluster. It is encoded as:
//
//	flags (1 byte), length (1 byte), name, hashes (8 bytes each, big-endian)
type claim struct {
	flags flags
	name  string
	names []uint64 // a sample of the names that the node knows, as hashes
}

type flags uint8

const (
	// established means that the node has data, knows of another node, and either has been synced
	// or is fetching a cluster's data.
	established flags = 1 << iota
	// stored means that the node was already established when it loaded its directory.
	stored
	// misplaced means that the node is stored, has been refused by a seed, and has never had a
	// peer in this run. It refuses empty nodes too, which would connect it to that seed's cluster.
	misplaced
	// listedEarly means that the node's transport joins before it has a guard. A cluster that
	// refuses the node may therefore have its name from membership.
	listedEarly
)

func (f flags) has(flag flags) bool { return f&flag != 0 }

// needCommonName reports whether two nodes may become members of one cluster only if they know a
// name in common.
func needCommonName(a, b flags) bool {
	either := a | b
	bothEstablished := a.has(established) && b.has(established)
	return either.has(misplaced) || (bothEstablished && either.has(stored))
}

// sampleHalf is the number of current names in a claim, and also the number of old ones.
const sampleHalf = 16

// sample returns the hashed names of the first nodes in the sequence, and of the oldest ones among
// the rest. It skips nodes that have never replicated. However many names two parts of a cluster
// have added since they last met, both know the oldest ones.
func sample(nodes iter.Seq[clock.Replica]) (hashes []uint64) {
	add := func(id clock.Replica) {
		if hash := hashName(id.Node); !slices.Contains(hashes, hash) {
			hashes = append(hashes, hash)
		}
	}
	byEpoch := func(a, b clock.Replica) int { return cmp.Compare(a.Epoch, b.Epoch) }

	var oldest []clock.Replica
	for id := range nodes {
		switch {
		case id.Epoch == 0:
		case len(hashes) < sampleHalf:
			add(id)
		default:
			i, _ := slices.BinarySearchFunc(oldest, id, byEpoch)
			oldest = slices.Insert(oldest, i, id)
			oldest = oldest[:min(len(oldest), sampleHalf)]
		}
	}

	for _, id := range oldest {
		add(id)
	}
	return hashes
}

// hashName must never change, because nodes of different releases compare its results.
func hashName(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // never fails
	return h.Sum64()
}

func (c claim) encode() []byte {
	b := append([]byte{byte(c.flags), byte(len(c.name))}, c.name...)
	for _, hash := range c.names {
		b = binary.BigEndian.AppendUint64(b, hash)
	}
	return b
}

// decode reverses encode. The ok result is false if b is too short to be a claim.
func decode(b []byte) (c claim, ok bool) {
	if len(b) < 2 || len(b) < 2+int(b[1]) {
		return claim{}, false
	}

	end := 2 + int(b[1])
	c = claim{flags: flags(b[0]), name: string(b[2:end])}
	for rest := b[end:]; len(rest) >= 8 && len(c.names) < 2*sampleHalf; rest = rest[8:] {
		c.names = append(c.names, binary.BigEndian.Uint64(rest))
	}
	return c, true
}
