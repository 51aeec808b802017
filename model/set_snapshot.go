package model

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
)

// setSnapshot lists the elements that a Set had when the snapshot was opened.
type setSnapshot struct {
	groups   *siblingsSnapshot
	state    *siblings
	sets     *setDirectory
	aliases  *aliases
	kind     Kind                    // setCore.kind
	identity func(key []byte) string // setCore.identity

	hasAliases bool            // the Set had aliases when the snapshot was opened
	small      [][]*Update     // the groups of the set, if openSet found it to be small; otherwise nil
	listed     map[string]bool // the identities listed so far; used only with aliases
}

// newSetSnapshot returns a snapshot that is not open yet.
func newSetSnapshot(m *setCore) *setSnapshot {
	t := setTablesOf(m)
	return &setSnapshot{
		groups: newSiblingsSnapshot(&m.state, m.host), state: &m.state,
		sets: &t.sets, aliases: &t.aliases, kind: m.kind, identity: m.identity,
	}
}

// open is like snapshot.open.
func (s *setSnapshot) open() {
	s.groups.open()
	s.hasAliases = s.aliases.ids.Len() > 0
}

// openSet is like open, for a snapshot that is used only to read the named set. It reads a small set at
// once.
func (s *setSnapshot) openSet(name string) {
	s.open()
	s.small = nil
	if keys, isSmall := s.sets.keys(name); isSmall {
		s.small = s.visibleGroups(s.groups.index.ReadSubset(keys, setPrefix(name)))
		s.groups.close()
	}
}

// visibleGroups returns the visible groups that end with the given updates. The result is not nil,
// and shares memory with newest. The caller must have held the lock since it opened s.
func (s *setSnapshot) visibleGroups(newest []*Update) [][]*Update {
	groups := make([][]*Update, 0, len(newest))
	for i, u := range newest {
		group := s.state.groupOf(u, (*[1]*Update)(newest[i:]))
		if s.groups.exists(group, s.groups.expiredThrough) {
			groups = append(groups, group)
		}
	}
	return groups
}

// readSet returns the groups of the set that was passed to openSet, sorted by key, and closes s. It may
// return nil if ctx is done. No lock may be held.
func (s *setSnapshot) readSet(ctx context.Context, name string) [][]*Update {
	if s.small != nil {
		return s.small
	}
	return s.groups.readAndClose(ctx, setPrefix(name))
}

var errUnwritable = errors.New("the element cannot be encoded again, so it could not be removed")

// list returns the identity of the element in group, and reports whether the element is listed under
// the group's key. The error says why the key does not count as an element. Call list once for each
// group, in order, so that an element with several keys is listed under the first.
func (s *setSnapshot) list(group []*Update) (id string, first bool, err error) {
	if !isReadable(group, s.kind, s.groups.expiredThrough) {
		if s.kind == kindPlain {
			return "", false, errNotPlain
		}
		return "", false, errPlain
	}
	if !s.hasAliases {
		return keyOf(group[0]), true, nil
	}
	id = s.identity(group[0].Key)
	if id == noIdentity {
		return "", false, errUnwritable
	}
	if s.listed == nil {
		s.listed = make(map[string]bool)
	}
	first, s.listed[id] = !s.listed[id], true
	return id, first, nil
}

// setWatchStart is the state from which a watch of a Set starts.
type setWatchStart struct {
	prefix   string // of the names of the watched sets
	elements *setSnapshot
	names    *snapshot[setEntry, setKey, listedSet]
}

func (s *setWatchStart) open() {
	s.elements.open()
	s.names.open()
}

func (s *setWatchStart) close() {
	s.elements.groups.close()
	s.elements.listed = nil
	s.names.close()
}

// identities iterates over the identities of the elements in the watched sets, in the order of their
// keys. It closes s.
func (s *setWatchStart) identities(ctx context.Context) iter.Seq2[string, struct{}] {
	return func(yield func(string, struct{}) bool) {
		defer s.close()
		var groups [][]*Update
		for _, prefix := range s.keyPrefixes(ctx) {
			groups = append(groups, s.elements.groups.read(ctx, prefix)...)
		}
		s.close()
		for _, group := range groups {
			if name, _, ok := splitKey(group[0].Key); !ok || !strings.HasPrefix(name, s.prefix) {
				continue
			}
			if id, first, _ := s.elements.list(group); first && !yield(id, struct{}{}) {
				return
			}
		}
	}
}

// keyPrefixes returns the sorted prefixes of the keys of the watched sets. A key starts with the
// length of its set's name, so there is one prefix for each length in use.
func (s *setWatchStart) keyPrefixes(ctx context.Context) []string {
	if s.prefix == "" {
		return []string{""}
	}
	prefixes := map[string]bool{}
	var buf []byte
	for _, set := range s.names.read(ctx, s.prefix) {
		buf = append(binary.AppendUvarint(buf[:0], uint64(len(set.name))), s.prefix...)
		prefixes[string(buf)] = true
	}
	return slices.Sorted(maps.Keys(prefixes))
}
