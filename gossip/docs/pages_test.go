// Package docs tests the manual in this directory and the other Markdown files of the repository.
package docs

import (
	"flag"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

const (
	module    = "github.com/insecure-scuttlebutt/scuttlebutt"
	guideDir  = "gossip/docs"
	designDir = "gossip/design"
)

var root = flag.String("root", "../..", "check the files in this `directory`, such as the source of a release")

// repository returns the files to check. Their samples always compile against the current packages.
func repository() fs.FS { return os.DirFS(*root) }

// readFiles returns the contents of the repository's files that have the given extension, by path.
func readFiles(t *testing.T, ext string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(repository(), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == ".git" && d.IsDir(), name == ".ci/bin", d.Name() == "node_modules" && d.IsDir():
			return fs.SkipDir
		case path.Ext(name) == ext:
			data, err := fs.ReadFile(repository(), name)
			files[name] = strings.ReplaceAll(string(data), "\r\n", "\n")
			return err
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d %s files, error: %v", len(files), ext, err)
	}
	return files
}

// A page is a Markdown file.
type page struct {
	prose   string   // the text outside fenced code blocks
	samples []sample // the Go code blocks
}

// A sample is a Go code block.
type sample struct {
	line int // the line number of its first line of code
	code string
}

var fencedBlock = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")

func parsePage(text string) page {
	p := page{prose: fencedBlock.ReplaceAllString(text, "")}
	for _, m := range fencedBlock.FindAllStringSubmatchIndex(text, -1) {
		if text[m[2]:m[3]] == "go" {
			p.samples = append(p.samples, sample{1 + strings.Count(text[:m[4]], "\n"), text[m[4]:m[5]]})
		}
	}
	return p
}

// readPages returns all Markdown files of the repository, by path.
func readPages(t *testing.T) map[string]page {
	t.Helper()
	pages := map[string]page{}
	for name, text := range readFiles(t, ".md") {
		pages[name] = parsePage(text)
	}
	return pages
}
