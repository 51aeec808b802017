//go:build long

package random

import (
	"fmt"
	"testing"
	"time"
)

func TestOracleFindsSlowSuccessors(t *testing.T) {
	const most, all = 2 * time.Second, time.Minute
	for _, tt := range []struct {
		learned []moment // when each member first lists the successor
		ok      bool
	}{
		{[]moment{0, most, most, most}, true},
		{[]moment{0, most, most, all}, true},
		{[]moment{0, most, most + 1, most + 1}, false},
		{[]moment{0, most, most, all + 1}, false},
	} {
		p := &record{id: "p2", name: "p", incarnation: [16]byte{1}, joined: spans{{0, never}}}
		h := &history{processes: []*record{p}}
		for i, at := range tt.learned {
			s := sighting{at: at}
			s.Name, s.Incarnation = p.name, p.incarnation
			h.processes = append(h.processes, &record{id: fmt.Sprint("o", i), joined: p.joined, members: []sighting{s}})
		}
		p.seeds = h.processes[1:2]
		if h.checkSuccessor(p, most, all); (len(h.findings) == 0) != tt.ok {
			t.Errorf("members learn at %v: got the findings %v, want none: %t", tt.learned, h.findings, tt.ok)
		}
	}
}
