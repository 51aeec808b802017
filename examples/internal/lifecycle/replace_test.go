//go:build long

package lifecycle

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// Every process is replaced, one by one. Nothing waits for replication or repair between the steps.
func TestReplaceEveryProcess(t *testing.T) {
	program := filepath.Join(t.TempDir(), "member.exe")
	if err := proctest.Build("member", program, "-tags=long"); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, call string
		members    int
		kept       int // the number of a blob's copies that the call must preserve
	}{
		{"Decommission", "Decommission", 4, 3},
		{"Leave", "Leave", 4, 1},
		{"DecommissionOfOnlyMember", "Decommission", 1, 1},
		{"LeaveOfOnlyMember", "Leave", 1, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := New(t, slices.Repeat([]string{program}, tt.members)...)
			for range tt.members + 1 { // the last to stop is itself a replacement
				c.Add(program)
				c.PutBlobs(c.Members[0], min(3, tt.members))
				c.Remove(c.Members[0], tt.call)
				c.CheckCopies(tt.kept)
			}
			c.Check()
		})
	}
}
