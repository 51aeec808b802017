package main

import (
	"bytes"
	"io"
	"slices"
	"testing"
	"time"
)

func TestFlagWarnings(t *testing.T) {
	var stderr bytes.Buffer
	o, err := parseFlags([]string{"-join", "", "-join", "a:1, b:2,", "-join", "c:3 d", "-name", "x", "-name", "y", "-for", "1d12h"}, io.Discard, &stderr)
	if want := []string{"a:1", "b:2", "c:3", "d"}; err != nil || !slices.Equal(o.config.Join, want) || o.duration != 36*time.Hour {
		t.Errorf("got seeds %q, duration %v, %v; want %q and 36h", o.config.Join, o.duration, err, want)
	}
	if want := "presence: warning: -join has an empty value\npresence: warning: -name is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}
