package docs

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	codeSpan    = regexp.MustCompile("`[^`]*`")
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)|(?m)^\[[^\]]+\]: +(\S+)$`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

// links returns the targets of the page's links that stay within the repository.
func (p page) links() []string {
	var targets []string
	for _, m := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(p.prose, ""), -1) {
		if target := m[1] + m[2]; !strings.Contains(target, "://") {
			targets = append(targets, target)
		}
	}
	return targets
}

// hasAnchor reports whether GitHub derives the given anchor from one of the page's headings.
func (p page) hasAnchor(anchor string) bool {
	return slices.ContainsFunc(heading.FindAllStringSubmatch(p.prose, -1), func(m []string) bool {
		return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor
	})
}

// checkLink returns an error if a link in the file named from leads nowhere.
func checkLink(pages map[string]page, from, target string) error {
	file, anchor, _ := strings.Cut(target, "#")
	name := from
	if file != "" {
		name = path.Join(path.Dir(from), file)
	}
	if _, err := fs.Stat(repository(), name); err != nil {
		return fmt.Errorf("link to %s: %w", target, err)
	}
	if anchor != "" && !pages[name].hasAnchor(anchor) {
		return fmt.Errorf("link to %s: %s has no such heading", target, name)
	}
	return nil
}

func TestLinks(t *testing.T) {
	pages := readPages(t)
	for name, p := range pages {
		for _, target := range p.links() {
			if err := checkLink(pages, name, target); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// Comments, messages, and alerts name a page by its path from the root of the repository.
func TestReferencesFromCode(t *testing.T) {
	pages := readPages(t)
	reference := regexp.MustCompile(`\b(gossip/docs|gossip/design|bench|examples)/[\w/-]+\.md(#[\w-]+)?`)
	for _, ext := range []string{".go", ".yml"} {
		for name, text := range readFiles(t, ext) {
			for _, target := range reference.FindAllString(text, -1) {
				if err := checkLink(pages, ".", target); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	pages := readPages(t)
	for _, index := range []string{guideDir, designDir} {
		listed := pages[index+"/README.md"].links()
		for name := range pages {
			if dir, file := path.Split(name); dir == index+"/" && file != "README.md" && !slices.Contains(listed, file) {
				t.Errorf("%s is missing from the index of its directory", name)
			}
		}
	}
}

// Users need only the page of guarantees. The list of exceptions is for contributors.
func TestGuideDoesNotLinkToExceptions(t *testing.T) {
	for name, p := range readPages(t) {
		if strings.HasPrefix(name, designDir+"/") {
			continue
		}
		for _, target := range p.links() {
			if strings.Contains(target, "design/exceptions.md") {
				t.Errorf("%s links to %s", name, target)
			}
		}
	}
}

func TestCitedTestsExist(t *testing.T) {
	const testName = `((?:Test|Benchmark|Fuzz|Example)[A-Z_]\w*)`
	declaration, citation := regexp.MustCompile(`(?m)^func `+testName), regexp.MustCompile(`(?:^|[^.\w])`+testName)
	declared := map[string]bool{}
	for _, text := range readFiles(t, ".go") {
		for _, m := range declaration.FindAllStringSubmatch(text, -1) {
			declared[m[1]] = true
		}
	}
	for name, p := range readPages(t) {
		for _, m := range citation.FindAllStringSubmatch(p.prose, -1) {
			if !declared[m[1]] {
				t.Errorf("%s: %s does not exist", name, m[1])
			}
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	p := parsePage("# The `Node` API, in short\n\n" +
		"[ok](#the-node-api-in-short) [ok](LICENSE) [ok](https://example.com/a.md) `m[k](ok)`\n" +
		"[bad](#comment) [bad](missing.md) [bad][label]\n\n" +
		"```sh\n# comment\n[ok](ignored.md)\n```\n\n[label]: gossip/missing\n")
	var got []string
	for _, target := range p.links() {
		if checkLink(map[string]page{"README.md": p}, "README.md", target) != nil {
			got = append(got, target)
		}
	}
	if want := []string{"#comment", "missing.md", "gossip/missing"}; !slices.Equal(got, want) {
		t.Errorf("broken links: got %q, want %q", got, want)
	}
}
