//go:build long

package main

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"
)

// TestQuick runs the README's command and checks that it meets the targets that hold at any size.
func TestQuick(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "go", "run", "./bench", "paper", "-quick")
	cmd.Dir = ".."
	var progress bytes.Buffer
	cmd.Stderr = &progress
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v, stderr\n%s", cmd, err, &progress)
	}
	if stdout := string(out); strings.Contains(stdout, "short  ") || strings.Count(stdout, "pass  ") < 8 {
		t.Errorf("want at least 8 targets, all met; got:\n%s", stdout)
	}
}
