//go:build system

// Package growth shows that the work of a node does not grow with its cluster. It counts statements and
// allocated bytes, which do not depend on the machine or its load.
//
//	go test -tags system ./gossip/internal/tests/growth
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

// Each case runs with two numbers of iterations, so that its setup cost cancels out.
const shortRun, longRun = 100, 300

// extraNodes is the difference in size between the large and the small cluster.
const extraNodes = 9000

// In each case of BenchmarkCrowd, an additional node costs an engine less than one statement and
// one byte. That allows for deeper trees, but not for a pass over all nodes.
func TestEngine(t *testing.T) {
	compare(t, "./gossip/engine", func(name string, nodes, turns int) []string {
		return []string{"-test.run=^$", fmt.Sprintf("-test.bench=^BenchmarkCrowd$/^%s$/^%d$", name, nodes), fmt.Sprintf("-test.benchtime=%dx", turns)}
	})
}

// The same holds for a whole node with all its goroutines, in each case of TestCrowd.
func TestNode(t *testing.T) {
	compare(t, "./gossip/internal/tests/virtual", func(name string, nodes, turns int) []string {
		return []string{"-test.v", fmt.Sprintf("-test.run=^TestCrowd$/^%s$", name), fmt.Sprint("-crowd-nodes=", nodes), fmt.Sprint("-crowd-turns=", turns)}
	})
}

// A flagsFunc returns the test flags that run the cases whose names match.
type flagsFunc func(name string, nodes, turns int) []string

// compare runs all cases of a package in a small cluster and in a large one.
func compare(t *testing.T, pkg string, flags flagsFunc) {
	binary := filepath.Join(t.TempDir(), "cases.test")
	run(t, "go", "test", "-C", "../../../..", "-buildvcs=false", "-tags=long", "-c", "-o", binary, "-covermode=count", "-coverpkg=./gossip/...,./clock,./model,./model/internal/index,./model/internal/value,./flowcontrol", pkg)
	listed := run(t, binary, flags(".+", 1000, 5)...)
	cases := regexp.MustCompile(`(?:Benchmark|PASS: Test)Crowd/([a-z-]+)`).FindAllStringSubmatch(listed, -1)
	if len(cases) == 0 {
		t.Fatalf("found no cases in the output:\n%s", listed)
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
				t.Errorf("want some statements, and fewer than %d additional statements and bytes; these blocks grew most:\n%s", extraNodes, strings.Join(blocks[:5], "\n"))
			}
		})
	}
}

// A cost is the work of one iteration of a case.
type cost struct {
	statements, bytes float64
	blocks            map[string]float64 // statements by source position
}

func measure(t *testing.T, binary string, flags flagsFunc, name string, nodes int) cost {
	c, profile := cost{blocks: map[string]float64{}}, filepath.Join(t.TempDir(), "profile")
	for turns, sign := range map[int]float64{shortRun: -1, longRun: +1} {
		weight := sign / (longRun - shortRun)
		out := run(t, binary, append(flags(name, nodes, turns), "-test.cpu=1", "-test.coverprofile="+profile)...)
		var bytes float64
		if _, err := fmt.Sscan(regexp.MustCompile(`\d+ B/op`).FindString(out), &bytes); err != nil {
			t.Fatalf("found no B/op in the output:\n%s", out)
		}
		c.bytes += weight * bytes * float64(turns)
		counts, err := os.ReadFile(profile)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range slices.Collect(strings.Lines(string(counts)))[1:] { // skip the mode line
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
