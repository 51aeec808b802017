package probe

import (
	"fmt"
	"time"
)

// A ledger writes to the nodes of a workload, and records what each of them must hold as a result.
// Nodes and keys are identified by their indexes. Its size does not change as it records writes.
type ledger struct {
	stores  []store // one for each node
	keys    keyList
	entries []entry // one for each key
	writes  int
}

// An entry is the last write to a key. The zero value means that the key is absent.
type entry struct {
	version int // determines the value
	writer  int
	expires int64 // Unix time in milliseconds, or 0 for never
}

func (e entry) isLive() bool {
	isExpired := e.expires != 0 && e.expires <= time.Now().UnixMilli()
	return e.version != 0 && !isExpired
}

func newLedger(keys int) *ledger {
	return &ledger{keys: newKeys(0, keys), entries: make([]entry, keys)}
}

// put makes a node write a new value. The TTL is 0 for none, or at least a second. It is rounded to
// end halfway through a second, so that a check at a whole second has only one right result.
func (l *ledger) put(node, key int, ttl time.Duration) error {
	l.writes++
	e := entry{version: l.writes, writer: node}
	if ttl > 0 {
		expires := time.Now().Add(ttl).Truncate(time.Second).Add(time.Second / 2)
		e.expires = expires.UnixMilli()
		ttl = time.Until(expires)
	}
	l.entries[key] = e
	return l.stores[node].put(l.keys.at(key), e.version, ttl)
}

// delete makes a node delete a key.
func (l *ledger) delete(node, key int) error {
	l.entries[key] = entry{}
	return l.stores[node].delete(ctx, l.keys.at(key))
}

// read reads a key at a node, and reports whether it has the last value that was written.
func (l *ledger) read(node, key int) bool {
	return l.stores[node].holds(l.keys.at(key), l.entries[key])
}

// check returns an error unless every node holds exactly the live entries.
func (l *ledger) check() error {
	for node, s := range l.stores {
		want := 0
		for key, e := range l.entries {
			if !e.isLive() {
				continue
			}
			want++
			if !l.read(node, key) {
				return fmt.Errorf("node %d lacks the last value of key %s", node, l.keys.at(key))
			}
		}
		if got := s.len(); got != want {
			return fmt.Errorf("node %d has %d keys, want %d", node, got, want)
		}
	}
	return nil
}
