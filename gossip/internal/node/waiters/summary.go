package waiters

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A summary stands for the incarnations that a token has no room to list. The reader computes the same
// summary from its own state, and compares the two. Pruned incarnations count, so pruning changes neither.
type summary struct {
	from    uint64 // the first epoch that it covers
	through uint64 // the last one; 0 means that there is no summary
	sealed  uint64 // see engine.History
	total   uint64 // the sum of the incarnations' versions
	hash    uint64 // the sum of their hashes; see hashEntry
}

// summarize returns the summary of h, the history of the given range of epochs.
func summarize(h engine.History, from, through uint64) summary {
	s := summary{from: from, through: through, sealed: h.Sealed}
	for _, list := range [][]message.DigestEntry{h.Unpruned, h.Pruned} {
		for _, d := range list {
			s.total += uint64(d.Version)
			s.hash += hashEntry(d.Replica.Epoch, d.Version)
		}
	}
	return s
}

// hashEntry hashes the version of an incarnation. One without writes has the hash 0, as if it were absent.
func hashEntry(epoch uint64, version clock.Version) uint64 {
	if version == 0 {
		return 0
	}
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], epoch)
	binary.BigEndian.PutUint64(b[8:], uint64(version))
	return xxh3.Hash(b[:])
}

// coverage is the result of comparing a reader's history with a summary.
type coverage uint8

const (
	behind    coverage = iota // the reader lacks some of the writes
	covered                   // it has all of them
	undecided                 // the summary cannot tell
)

// compare reports whether h, a reader's history of the same epochs, has the writes that s stands for.
//
// A sufficient total does not prove that. A writer that lost writes in a crash has less of that incarnation than
// the reader, and the surplus could hide missing writes of another one. So the hashes must match too, after the
// surplus is taken from one incarnation.
func (s summary) compare(h engine.History) coverage {
	own := summarize(h, s.from, s.through)
	switch {
	case own.sealed < s.sealed:
		return behind
	case own.total == s.total && own.hash == s.hash:
		return covered
	case own.sealed > s.sealed:
		return undecided
	case own.total < s.total:
		return behind
	}
	surplus := clock.Version(own.total - s.total)
	hasSurplus := func(d message.DigestEntry) bool {
		others := own.hash - hashEntry(d.Replica.Epoch, d.Version)
		return d.Version >= surplus && others+hashEntry(d.Replica.Epoch, d.Version-surplus) == s.hash
	}
	if slices.ContainsFunc(h.Unpruned, hasSurplus) || slices.ContainsFunc(h.Pruned, hasSurplus) {
		return covered
	}
	return undecided
}
