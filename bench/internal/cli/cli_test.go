package cli

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for _, tt := range []struct {
		args, wantErr, wantOut string
	}{
		{"-n 2", "<nil>", ""},
		{"-h", flag.ErrHelp.Error(), "help\n  -n int\n    \tcount\n"},
		{"-m", "cmd: flag provided but not defined: -m", ""},
		{"-n 2 extra", `cmd: unexpected argument "extra"`, ""},
	} {
		fs := flag.NewFlagSet("cmd", flag.ContinueOnError)
		fs.Int("n", 0, "count")
		var out strings.Builder
		err := Parse(fs, strings.Fields(tt.args), "help\n", &out)
		if fmt.Sprint(err) != tt.wantErr || out.String() != tt.wantOut {
			t.Errorf("Parse(%s) = %v and printed %q, want %s and %q", tt.args, err, &out, tt.wantErr, tt.wantOut)
		}
		if got, want := errors.As(err, new(UsageError)), strings.HasPrefix(tt.wantErr, "cmd: "); got != want {
			t.Errorf("Parse(%s) returned a UsageError: %t, want %t", tt.args, got, want)
		}
	}
}
