package main

import "fmt"

// maxDifferences is how many differing keys are printed per node.
const maxDifferences = 5

// nodeState returns a node's number of keys, its state hash, and whether it is clean.
func nodeState(m *member) (keys int, hash [16]byte, clean bool) {
	s := m.node.Status()
	for _, sp := range s.Spaces {
		if sp.Space == space {
			hash = sp.Hash.Bytes()
		}
	}
	return m.keys.Len(), hash, s.Clean
}

// converged reports whether all nodes are clean, have n keys, and have the same state hash. All
// nodes must be running.
func converged(f fleet, n int) bool {
	_, want, _ := nodeState(f[0])
	for _, m := range f {
		if keys, hash, clean := nodeState(m); keys != n || hash != want || !clean {
			return false
		}
	}
	return true
}

// differences compares each node's keys with the ledger, and its state hash with the first node's.
// It returns one line per difference, but at most maxDifferences per node for keys.
func differences(f fleet, l *ledger) []string {
	var diffs []string
	_, first, _ := nodeState(f[0])
	for _, m := range f {
		n := 0
		differ := func(format string, args ...any) {
			if n++; n <= maxDifferences {
				diffs = append(diffs, m.name+": "+fmt.Sprintf(format, args...))
			}
		}
		for _, key := range l.keys {
			if got, ok := m.keys.Get(key); !ok {
				differ("%q is missing", key)
			} else if want := l.values[key].value; got != want {
				differ("%q is %q, want %q", key, got, want)
			}
		}
		for key := range m.keys.All() {
			if _, ok := l.values[key]; !ok {
				differ("%q was never written", key)
			}
		}
		if n > maxDifferences {
			diffs = append(diffs, fmt.Sprintf("%s: and %d more", m.name, n-maxDifferences))
		}
		_, hash, clean := nodeState(m)
		if hash != first {
			diffs = append(diffs, fmt.Sprintf("%s: state hash %x, %s has %x", m.name, hash, f[0].name, first))
		}
		if !clean {
			diffs = append(diffs, m.name+": not clean")
		}
	}
	return diffs
}
