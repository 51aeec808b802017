package engine_test

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A delete that fits without a mark succeeds, although its key is new.
func TestMarkNeverMakesDeleteTooLarge(t *testing.T) {
	t.Parallel()
	s := newScript(t, 0)
	for _, line := range []string{"start a b c messages=small", "network a b c", "run 3s", "network a b", "run 10s"} {
		s.runLine(line)
	}
	a := s.process("a")

	// Keys get longer until even an empty value is too large.
	var marked, unmarked int
	for key := strings.Repeat("k", 100); a.write("set", key+"=") == nil; key += "k" {
		if err := a.write("delete", key); err != nil {
			t.Fatalf("Delete of a key of %d bytes: %v", len(key), err)
		}
		if u := a.find(key); u.Kind == model.Tombstone && len(u.Value) > 0 {
			marked++
		} else {
			unmarked++
		}
	}
	if marked == 0 || unmarked == 0 {
		t.Errorf("%d tombstones are marked and %d are not, want some of each", marked, unmarked)
	}
}
