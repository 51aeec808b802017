package arch

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Package rapid draws a new seed on each run by default, so a test could fail without any change.
func TestPropertyTestsHaveFixedSeeds(t *testing.T) {
	t.Parallel()
	packages, _, _ := repository(t)
	for pkg, l := range packages {
		files := slices.Concat(l.TestGoFiles, l.XTestGoFiles)
		for _, name := range files {
			src, err := os.ReadFile(filepath.Join(l.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if bytes.Contains(src, []byte("\t\"pgregory.net/rapid\"\n")) && !slices.Contains(files, "seed_test.go") {
				t.Errorf("%s/%s uses rapid, so the package needs a copy of clock/seed_test.go", pkg, name)
			}
		}
	}
}
