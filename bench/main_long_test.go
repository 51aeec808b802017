//go:build long

package main

import (
	"strings"
	"testing"
)

// TestQuick runs the README's command and checks that it meets the targets that hold at any size.
func TestQuick(t *testing.T) {
	var stdout, stderr strings.Builder
	code := program.Run(t.Context(), []string{"paper", "-quick", "-targets"}, &stdout, &stderr)
	if out := stdout.String(); code != 0 || strings.Contains(out, "short  ") || strings.Count(out, "pass  ") < 8 {
		t.Errorf("bench paper -quick = %d, want 0 and at least 8 targets, all met\nstdout:\n%s\nstderr:\n%s", code, out, &stderr)
	}
}

func TestNoTargetsByDefault(t *testing.T) {
	for _, args := range []string{"blobs -quick", "groups -quick -cases idle", "holds -size 100 -run ^Map", "wan -quick -cases slow"} {
		var stdout, stderr strings.Builder
		code := program.Run(t.Context(), strings.Fields(args), &stdout, &stderr)
		if out := stdout.String(); code != 0 || out == "" || strings.Contains(out, "targets") {
			t.Errorf("bench %s = %d, want 0 and tables without targets\nstdout:\n%s\nstderr:\n%s", args, code, out, &stderr)
		}
	}
}

func TestShapes(t *testing.T) {
	for args, want := range map[string]string{
		"shapes -n 1000 -run ^group$": "marked",
		"shapes -n 1000 -processes":   "showed all keys",
	} {
		var stdout, stderr strings.Builder
		code := program.Run(t.Context(), strings.Fields(args), &stdout, &stderr)
		if code != 0 || !strings.Contains(stdout.String(), want) {
			t.Errorf("bench %s = %d, want 0 and %q\nstdout:\n%s\nstderr:\n%s", args, code, want, &stdout, &stderr)
		}
	}
}
