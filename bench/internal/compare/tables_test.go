//go:build long

package compare

import (
	"io"
	"strings"
	"testing"
)

// Tables say what their figures mean.
func TestTables(t *testing.T) {
	for _, tt := range []struct {
		command                Command
		args, kind, want, omit string
	}{
		{Catchup, "", "catchup", "catchup  baseline", "machine"},
		{Latency, "", "latency", "from when a write was due", "saturation"},
		{Latency, "-writers 3 -type set -value 9", "throughput", "Writers: 3 in total. Data type: set with 9-byte values", "p99"},
		{MaxRate, "", "maxrate", "at saturation", "p99"},
		{MaxRate, "-p99 50ms", "maxrate", "p99 latency of at most 50ms", "saturation"},
	} {
		o, err := tt.command.parse(strings.Fields(tt.args), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		tt.command.tables(&out, o, []result{newResult(tt.kind, o.systems[0].Name, 2, 10)})
		if got := out.String(); !strings.Contains(got, tt.want) || strings.Contains(got, tt.omit) {
			t.Errorf("%s %s: want %q and no %q in:\n%s", tt.command.name, tt.args, tt.want, tt.omit, got)
		}
	}
}
