package cmdline

import (
	"slices"
	"testing"
)

func TestSplitList(t *testing.T) {
	for text, want := range map[string][]string{" , ": nil, "a": {"a"}, "a, b\tc,": {"a", "b", "c"}, "a,,b": {"a", "", "b"}} {
		if got := SplitList(text); !slices.Equal(got, want) {
			t.Errorf("SplitList(%q) = %q, want %q", text, got, want)
		}
	}
}
