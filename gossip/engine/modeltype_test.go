package engine

import (
	"fmt"
	"testing"
)

// A peer may name any number of spaces, but the model types of at most MaxSpaces are kept.
func TestTypesOfAPeerAreLimited(t *testing.T) {
	t.Parallel()
	e := &Engine{}
	e.cfg.MaxSpaces = 100
	p := &peer{}
	var hashes []SpaceHash
	for i := range 10_000 {
		hashes = append(hashes, SpaceHash{Space: fmt.Sprint(i), Type: "map"})
	}
	if e.checkModelTypes(p, hashes); len(p.problems.get().modelTypes) != 100 {
		t.Errorf("%d types are kept, want 100", len(p.problems.get().modelTypes))
	}
}
