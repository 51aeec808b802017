package store

import (
	"fmt"
	"slices"
)

// markerFormat is the name of a marker: the log's number, the chain ID, and the end offset.
const markerFormat = "newest-%08d-%016x-%d"

// A marker is an empty file whose name records the minimum extent of a chain of logs. Each log
// names the one before it, so only the loss of the newest log would otherwise go unnoticed.
//
// A marker is only a lower bound, and applies only to its own chain. It therefore stays true in a
// store that release 0.2, which wrote no markers, has continued or replaced.
type marker struct {
	chain uint64
	position
}

func (m marker) String() string { return fmt.Sprintf(markerFormat, m.number, m.chain, m.end) }

// markers returns the markers in the directory.
func markers(files Files) ([]marker, error) {
	names, err := files.Names()
	if err != nil {
		return nil, fmt.Errorf("store: list files: %w", err)
	}
	var all []marker
	for _, name := range names {
		var m marker
		if _, err := fmt.Sscanf(name, markerFormat, &m.number, &m.chain, &m.end); err == nil && m.String() == name {
			all = append(all, m)
		}
	}
	return all, nil
}

// furthest returns the marker that reaches furthest in a chain, or the zero marker if it has none.
func furthest(all []marker, chain uint64) (best marker) {
	for _, m := range all {
		laterLog := m.number > best.number
		laterInLog := m.number == best.number && m.end > best.end
		if m.chain == chain && (laterLog || laterInLog) {
			best = m
		}
	}
	return best
}

// mark replaces all markers with one for p. The logs must already be durable up to p.
func (s *Store) mark(p position) error {
	all, err := markers(s.files)
	if err != nil {
		return err
	}
	m := marker{s.chain, p}
	if !slices.Contains(all, m) {
		w, err := s.files.Create(m.String(), 0)
		if err == nil {
			err = w.Close()
		}
		if err != nil {
			return fmt.Errorf("store: create %v: %w", m, err)
		}
	}
	if err := syncDir(s.files); err != nil {
		return err
	}
	s.marked = m
	for _, old := range all {
		if old != m {
			_ = s.files.Remove(old.String()) // an old marker is harmless, and the next call retries
		}
	}
	return nil
}

// markLog makes sure that a marker names the current log. An empty log is marked only if its chain
// has no marker yet, so that Open can remove the logs of interrupted snapshots.
func (s *Store) markLog() error {
	if s.log == nil {
		return nil
	}
	chainMarked := s.marked.chain == s.chain
	logMarked := s.marked.number == s.log.number
	logEmpty := s.log.end == headerLen
	if chainMarked && (logMarked || logEmpty) {
		return nil
	}
	return s.mark(position{number: s.log.number, end: headerLen})
}
