// Package sizing reads the sizing rule from the manual, and applies it to a test's own record of its writes.
//
// The package's tests compare the rule with the real heap. With -v, they print their measurements:
//
//	go test -tags long ./gossip/internal/tests/sizing -v
package sizing

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const page = "gossip/docs/limits.md"

// A Rule holds the numbers of the sizing rule. Sizes are in bytes.
type Rule struct {
	Fixed          int
	DataFactor     int
	WritesFactor   int
	SnapshotFactor int // added to DataFactor for each peer that fetches a snapshot slowly

	Types      map[string]Overhead // by the name of the data type
	TTL        int                 // for an item with a TTL
	Collection int                 // for a set, list, or text
	Change     int                 // for a change that waits for a watch
}

// Overhead is the memory that an item takes in addition to its key and value.
type Overhead struct {
	Item  int
	Watch int // for each watch
}

// ReadRule reads the rule from the manual.
func ReadRule(t testing.TB) Rule {
	t.Helper()
	text := strings.Join(strings.Fields(readPage(t)), " ")
	number := func(pattern string) int {
		match := regexp.MustCompile(pattern).FindStringSubmatch(text)
		if match == nil {
			t.Fatalf("%s has no match for %q", page, pattern)
		}
		n, err := strconv.Atoi(match[1])
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	r := Rule{
		Fixed:          number(`(\d+) MiB \+ \d+ × data`) << 20,
		DataFactor:     number(`\+ (\d+) × data`),
		WritesFactor:   number(`\+ (\d+) × writes`),
		SnapshotFactor: number(`(\d+) × data for each such peer`),
		Types:          map[string]Overhead{},
		TTL:            number(`A TTL adds (\d+) bytes`),
		Collection:     number(`set, list, or text adds (\d+) bytes`),
		Change:         number(`waits for a watch takes (\d+) bytes`),
	}
	for _, name := range []string{"Map", "Register", "Set", "Counter", "Log", "PresenceMap", "List", "Text"} {
		row := "\\| `" + name + "`[^|]*"
		r.Types[name] = Overhead{
			Item:  number(row + `\| (\d+) \|`),
			Watch: number(row + `\| \d+ \| (\d+) \|`),
		}
	}
	return r
}

// readPage looks for the page in the working directory and its parents.
func readPage(t testing.TB) string {
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		text, err := os.ReadFile(filepath.Join(dir, page))
		if err == nil {
			return string(text)
		}
		if dir == filepath.Dir(dir) {
			t.Fatalf("cannot find %s: %v", page, err)
		}
		dir = filepath.Dir(dir)
	}
}

// Limit returns the live heap that the rule allows one node.
func (r Rule) Limit(l *Ledger) int {
	return r.Fixed + r.DataFactor*l.data.peak + r.WritesFactor*l.writes.peak + l.deletes.peak
}

// Retained estimates the size of the live and dead updates that a node reports, as if all were map keys.
func (r Rule) Retained(status gossip.Status) int {
	size := 0
	for _, s := range status.Spaces {
		size += int(s.Bytes) + s.Updates*r.Types["Map"].Item
	}
	return size
}
