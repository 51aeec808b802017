//go:build long

package arch

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// A link to another package's private name escapes the type checker and the import rules. This
// test walks the tree, so that it also covers files with build tags, and the other modules.
func TestNoLinkname(t *testing.T) {
	t.Parallel()
	directive := regexp.MustCompile(`(?m)^\s*//go:linkname\b`)
	tree := os.DirFS(root)

	check := func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") {
			return err
		}
		source, err := fs.ReadFile(tree, path)
		if directive.Match(source) {
			t.Errorf("%s has a linkname directive; export a typed function instead", path)
		}
		return err
	}
	for _, entry := range top {
		if err := fs.WalkDir(tree, entry, check); err != nil {
			t.Error(err)
		}
	}
}
