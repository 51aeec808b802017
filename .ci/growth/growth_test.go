// Package growth shows that the work of a node does not grow with its cluster. It counts statements and
// allocated bytes, which do not depend on the machine or its load.
package growth

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A case runs twice, so that what it takes to set it up cancels out.
const shortRun, longRun = 100, 300

// added is how many more nodes the large cluster has.
const extraNodes = 9000

// In each case of BenchmarkCrowd, a node more costs an engine less than one statement and one byte. That leaves
// room for the depth of trees, and none for a pass over all nodes.
func TestEngine(t *testing.T) {
	compare(t, "./gossip/engine", func(name string, nodes, turns int) []string {
		return []string{"-test.run=^$", fmt.Sprintf("-test.bench=^BenchmarkCrowd$/^%s$/^%d$", name, nodes), fmt.Sprintf("-test.benchtime=%dx", turns)}
	})
}

// The same holds for a whole node with all its goroutines, in each case of TestCrowd.
func TestNode(t *testing.T) {
	compare(t, "./gossip", func(name string, nodes, turns int) []string {
		return []string{"-test.v", fmt.Sprintf("-test.run=^TestCrowd$/^%s$", name), fmt.Sprint("-crowd-nodes=", nodes), fmt.Sprint("-crowd-turns=", turns)}
	})
}

// flags returns the flags that run the cases whose names match.
type flagsFunc func(name string, nodes, turns int) []string

// compare runs all cases of a package in a small cluster and in a large one.
func compare(t *testing.T, pkg string, flags flagsFunc) {
	binary := filepath.Join(t.TempDir(), "cases.test")
	run(t, "go", "test", "-C", "../..", "-c", "-o", binary, "-covermode=count", "-coverpkg=./gossip/...,./clock,./model,./flowcontrol", pkg)
	listed := run(t, binary, flags(".+", 1000, 5)...)
	cases := regexp.MustCompile(`(?:Benchmark|PASS: Test)Crowd/([a-z-]+)`).FindAllStringSubmatch(listed, -1)
	if len(cases) == 0 {
		t.Fatalf("no cases in\n%s", listed)
	}
	for _, c := range cases {
		t.Run(c[1], func(t *testing.T) {
			t.Parallel()
			small, large := measure(t, binary, flags, c[1], 1000), measure(t, binary, flags, c[1], 10_000)
			t.Logf("1,000 nodes: %.0f statements, %.0f bytes; 10,000: %.0f, %.0f", small.statements, small.bytes, large.statements, large.bytes)
			if small.statements <= 0 || large.statements-small.statements >= extraNodes || large.bytes-small.bytes >= extraNodes {
				blocks := slices.SortedFunc(maps.Keys(large.blocks), func(a, b string) int {
					return cmp.Compare(large.blocks[b]-small.blocks[b], large.blocks[a]-small.blocks[a])
				})
				t.Errorf("the work grows with the cluster, most of all in\n%s", strings.Join(blocks[:5], "\n"))
			}
		})
	}
}

// work is what one turn of a case takes.
type cost struct {
	statements, bytes float64
	blocks            map[string]float64 // statements, by their place in the code
}

func measure(t *testing.T, binary string, flags flagsFunc, name string, nodes int) cost {
	c, profile := cost{blocks: map[string]float64{}}, filepath.Join(t.TempDir(), "profile")
	for turns, sign := range map[int]float64{shortRun: -1, longRun: +1} {
		weight := sign / (longRun - shortRun)
		out := run(t, binary, append(flags(name, nodes, turns), "-test.cpu=1", "-test.coverprofile="+profile)...)
		var bytes float64
		if _, err := fmt.Sscan(regexp.MustCompile(`\d+ B/op`).FindString(out), &bytes); err != nil {
			t.Fatalf("no bytes in\n%s", out)
		}
		c.bytes += weight * bytes * float64(turns)
		counts, err := os.ReadFile(profile)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range slices.Collect(strings.Lines(string(counts)))[1:] { // the first has the mode
			var block string
			var statements, count float64
			if _, err := fmt.Sscan(line, &block, &statements, &count); err != nil {
				t.Fatalf("%q: %v", line, err)
			}
			c.blocks[block] += weight * statements * count
			c.statements += weight * statements * count
		}
	}
	return c
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}
