package main

import (
	"bytes"
	"io"
	"testing"
	"time"
)

func TestFlagWarnings(t *testing.T) {
	var stderr bytes.Buffer
	o, err := parseFlags([]string{"-input", "", "-chaos", "-n", "3", "-n", "4", "-for", "1.5d"}, io.Discard, &stderr)
	if err != nil || o.nodes != 4 || o.duration != 36*time.Hour {
		t.Errorf("got %d nodes, duration %v, %v; want 4 and 36h", o.nodes, o.duration, err)
	}
	if want := "cluster: warning: -input has an empty value\ncluster: warning: -n is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}
