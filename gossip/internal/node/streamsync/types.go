package streamsync

import (
	"fmt"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// maxTypesSize limits the bytes of the names and types in a header, before JSON escapes them.
const maxTypesSize = 64 << 10

// ownTypes returns the types of the spaces that have values, by name. A server adds its other
// models, so that a client cannot give an empty space another type. core.Mu is held.
func (s *session) ownTypes() map[string]string {
	types := map[string]string{}
	size := 0
	for name, t := range s.cfg.Core.Engine.SpaceTypes(s.opts.Client) {
		size += len(name) + len(t)
		if size > maxTypesSize {
			break
		}
		types[name] = t
	}
	return types
}

// checkTypes returns an error if the two ends have written a space with different types. Updates
// don't name their type, so the values could not be separated after a merge.
func checkTypes(mine, theirs *header) error {
	for _, name := range slices.Sorted(maps.Keys(mine.Types)) {
		if other, ok := theirs.Types[name]; ok && other != mine.Types[name] {
			return fmt.Errorf("%w: %q is a %s on this node, but a %s at the other end; "+
				"correct the program that has the wrong type, and remove its stored state", engine.ErrModelType, name, mine.Types[name], other)
		}
	}
	return nil
}
