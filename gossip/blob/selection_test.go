//go:build long || race

package blob

import "testing"

// A Put that begins just as the stores open learns of them between its two placements. The second
// one must still go to the node that has the copy.
func TestPlacementKeepsHolders(t *testing.T) {
	accept := func(member) error { return nil }
	holders, _ := members{{name: "holder", tier: unknownStore}}.place(t.Context(), 1, accept)

	known := members{{name: "other", tier: knownStore}, {name: "holder", tier: knownStore}}
	again, _ := holders.then(known).place(t.Context(), 1, accept)
	if len(again) != 1 || again[0].name != "holder" {
		t.Errorf("the second placement chose %v, want the holder", again)
	}
}
