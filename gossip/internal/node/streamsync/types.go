package streamsync

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// maxTypesSize limits the bytes of the names and types in a header, before JSON escapes them.
const maxTypesSize = 64 << 10

// maxHeaderTypes is the number of types above which a header has only their sums. Two nodes that
// have synced before usually share a sum, and a device should not pay for the list each time.
const maxHeaderTypes = 16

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

// typeSums are hashes of the names and types of a node's spaces. If either equals the other end's,
// no space has values of one type at one end and another type at the other.
type typeSums struct {
	Written string `json:"written"` // covers the spaces that have values
	All     string `json:"all"`     // also covers the empty ones that have a model
}

// sumTypes returns this node's sums. core.Mu is held.
func (s *session) sumTypes() typeSums {
	sum := func(withEmpty bool) string {
		types := maps.Collect(s.cfg.Core.Engine.SpaceTypes(withEmpty))
		hash := sha256.Sum256(fmt.Appendf(nil, "%q", types)) // fmt sorts the keys
		return hex.EncodeToString(hash[:8])
	}
	return typeSums{Written: sum(false), All: sum(true)}
}

// omitManyTypes returns the types in this end's header, and removes them from it if there are many.
// A dump keeps them, because its reader cannot ask.
func (s *session) omitManyTypes(mine *header) map[string]string {
	types := mine.Types
	if len(types) > maxHeaderTypes && !s.cfg.Temporary && !mine.WriteOnly {
		mine.Types = nil
		mine.OmitsTypes = true
	}
	return types
}

// checkTypes returns an error if the two ends have written a space with different types. Updates
// don't name their type, so the values could not be separated after a merge. own is the result of
// omitManyTypes.
func (s *session) checkTypes(ctx context.Context, own map[string]string, mine, theirs *header) error {
	if mine.TypeSums.Written == theirs.TypeSums.Written || mine.TypeSums.All == theirs.TypeSums.All {
		return nil
	}

	if mine.OmitsTypes {
		content, _ := json.Marshal(own)                             // strings always encode
		_ = s.queue.push(frame{kind: typesFrame, content: content}) // only messages are refused
	}
	if theirs.OmitsTypes {
		f, err := s.awaitFrame(ctx, typesFrame)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(f.content, &theirs.Types); err != nil {
			return fmt.Errorf("%w: types: %w", ErrStream, err)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(own)) {
		if other, ok := theirs.Types[name]; ok && other != own[name] {
			return fmt.Errorf("%w: %q is a %s on this node, but a %s at the other end; "+
				"correct the program that has the wrong type, and remove its stored state", engine.ErrModelType, name, own[name], other)
		}
	}
	return nil
}
