package arch

import (
	"fmt"
	"go/doc/comment"
	"path/filepath"
	"strings"
	"testing"
)

// maxWords limits the length of a sentence in a package comment.
const maxWords = 30

// sentences returns the sentences of a doc comment, without headings, code and tables.
func sentences(text string) []string {
	var all []string
	var add func(blocks []comment.Block)
	add = func(blocks []comment.Block) {
		for _, b := range blocks {
			switch b := b.(type) {
			case *comment.Paragraph:
				p := (&comment.Printer{TextWidth: -1}).Text(&comment.Doc{Content: []comment.Block{b}})
				all = append(all, strings.SplitAfter(strings.TrimSpace(string(p)), ". ")...)
			case *comment.List:
				for _, item := range b.Items {
					add(item.Content)
				}
			}
		}
	}
	add(new(comment.Parser).Parse(text).Content)
	return all
}

// checkGuide returns the readability problems of a package comment.
func checkGuide(text string) []string {
	var bad []string
	for _, s := range sentences(text) {
		if n := len(strings.Fields(s)); n > maxWords {
			bad = append(bad, fmt.Sprintf("a sentence of %d words, at most %d: %s", n, maxWords, s))
		}
	}
	if strings.Contains(text, "DESIGN §") {
		bad = append(bad, "it refers to a document that is not in the repository: DESIGN")
	}
	return bad
}

func TestArchitectureGuides(t *testing.T) {
	t.Parallel()
	packages, fset, _ := repository(t)
	for _, l := range packages {
		for _, name := range l.GoFiles {
			guide := parse(t, fset, filepath.Join(l.Dir, name), nil).Doc
			for _, bad := range checkGuide(guide.Text()) {
				t.Errorf("%v: %s", fset.Position(guide.Pos()), bad)
			}
		}
	}
}

func TestArchitectureGuidesDetectViolations(t *testing.T) {
	t.Parallel()
	words := func(n int) string { return strings.TrimSpace(strings.Repeat("word ", n)) }
	for _, tt := range []struct {
		text string
		bad  int
	}{
		{words(30) + ". " + words(30) + ".\n", 0},
		{words(31) + ".\n", 1},
		{words(20) + "\n" + words(11) + ".\n", 1},
		{words(30) + ":\n\n  - " + words(30) + "\n  - " + words(31) + "\n", 1},
		{"A table:\n\n\t" + words(50) + "\n", 0},
		{"It follows from DESIGN §5.\n", 1},
	} {
		if bad := checkGuide(tt.text); len(bad) != tt.bad {
			t.Errorf("checkGuide(%q) = %q, want %d problems", tt.text, bad, tt.bad)
		}
	}
}
