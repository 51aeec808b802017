package gossip

import (
	"fmt"
	"slices"
	"testing"
)

// A reader that is too slow for the names of all that have changed looks at every member.
func TestSlowReaderOfMetadata(t *testing.T) {
	var d described
	l, all := d.listen(), slices.Values([]string{"all"})
	for i := range 2 * mostDescribed {
		d.signal(fmt.Sprint(i))
	}
	kept, first := len(l.nodes), slices.Collect(d.take(l, all))
	d.signal("one")
	if got := fmt.Sprint(first, slices.Collect(d.take(l, all))); kept > mostDescribed || got != "[all] [one]" {
		t.Errorf("%d names were kept; the reader looks at %.80s", kept, got)
	}
}
