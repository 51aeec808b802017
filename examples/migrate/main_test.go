package main

import (
	"strings"
	"testing"
)

// Each line is printed only once the nodes show what it says.
func TestBothVersionsBehaveAlike(t *testing.T) {
	const steps = `  before the join, amy has 40 on a and 70 on b
  b has joined and hosts pinball, and amy has 70 on both nodes
  ben scores 90 on b and then 20 on a, and has 90 on both nodes
  b has left, and a keeps its scores
`
	const want = "with memberlist:\n" + steps + "with scuttlebutt:\n" + steps
	var out strings.Builder
	if err := run(t.Context(), &out); err != nil || out.String() != want {
		t.Errorf("run = %v, with the output\n%s\nwant\n%s", err, &out, want)
	}
}
