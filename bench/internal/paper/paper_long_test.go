//go:build long

package paper

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// tinySizes is for tests that do not depend on the measured values.
var tinySizes = sizes{
	reconcile: clusterSize{nodes: 6, keys: 8, budget: 5},
	control:   []clusterSize{{nodes: 4, keys: 8, budget: 5}, {nodes: 6, keys: 8, budget: 5}},
	spread:    []int{3, 5},
	seeds:     2,
}

// runTiny runs all experiments and returns their output and files.
func runTiny(t *testing.T) (stdout string, files map[string]string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "new", "dir")
	var out, progress bytes.Buffer
	args := []string{"-quick", "-targets", "-out", dir}
	if err := Run(t.Context(), args, &out, &progress); err != nil {
		t.Fatalf("paper %q: %v\n%s", args, err, &progress)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files = make(map[string]string)
	for _, e := range entries {
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		files[e.Name()] = string(data)
	}
	return out.String(), files
}

// A run writes every figure with all its data points, and the same seed gives the same bytes.
func TestPaper(t *testing.T) {
	defer func(s sizes) { quickSizes = s }(quickSizes)
	quickSizes = tinySizes
	stdout, files := runTiny(t)
	again, same := runTiny(t)
	if stdout != again {
		t.Errorf("two runs with the same seed differ:\n%s\nand\n%s", stdout, again)
	}
	for _, tt := range []struct {
		name, head, last string // the CSV's first line, and the first cell of its last line
		points           int
	}{
		{"reconcile-stale", "t,precise-newest,precise-oldest,depth,breadth,span,hybrid", "150", 151},
		{"reconcile-staleness", "t,precise-newest,precise-oldest,depth,breadth,span,hybrid", "150", 151},
		{"reconcile-staleness-typical", "t,precise-newest,precise-oldest,depth,breadth,span,hybrid", "150", 151},
		{"skewed-stale", "t,depth,breadth,span,hybrid", "150", 151},
		{"skewed-staleness", "t,depth,breadth,span,hybrid", "150", 151},
		{"skewed-staleness-typical", "t,depth,breadth,span,hybrid", "150", 151},
		{"control-rate-4", `t,AIMD,"quota, random partners",quota,capacity`, "180", 181},
		{"control-staleness-4", `t,AIMD,"quota, random partners",quota`, "180", 181},
		{"control-staleness-4-typical", `t,AIMD,"quota, random partners",quota`, "180", 181},
		{"control-rate-6", `t,AIMD,"quota, random partners",quota,capacity`, "180", 181},
		{"control-staleness-6", `t,AIMD,"quota, random partners",quota`, "180", 181},
		{"control-staleness-6-typical", `t,AIMD,"quota, random partners",quota`, "180", 181},
		{"control-modest", `t,"greedy, mean","greedy, lowest","greedy, highest","modest, mean","modest, lowest"`, "180", 181},
		{"spread", "nodes,median,lower quartile,upper quartile,0.81·ln N + 0.6", "5", 2},
	} {
		for _, ext := range []string{".csv", ".svg", ".png"} {
			name := tt.name + ext
			if files[name] == "" || files[name] != same[name] {
				t.Errorf("%s: two runs wrote %d and %d bytes, want identical, nonempty files", name, len(files[name]), len(same[name]))
			}
			delete(files, name)
		}
		lines := strings.Split(strings.TrimSpace(same[tt.name+".csv"]), "\n")
		last, _, _ := strings.Cut(lines[len(lines)-1], ",")
		if lines[0] != tt.head || last != tt.last || len(lines) != tt.points+1 {
			t.Errorf("%s.csv: %d lines, from %q to %q; want %d, %q, %q", tt.name, len(lines), lines[0], last, tt.points+1, tt.head, tt.last)
		}
	}
	if len(files) > 0 {
		t.Errorf("found %d unexpected files", len(files))
	}
	for _, want := range []string{"Experiment 1: reconciliation", "skewed load", "Experiment 2: flow control", "Half of the participants want", "Spread of one update"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("output lacks %q:\n%s", want, stdout)
		}
	}
	if strings.Contains(stdout, "NaN") || strings.Count(stdout, "pass  ")+strings.Count(stdout, "short  ") < 8 {
		t.Errorf("want at least 8 targets and no NaN; got:\n%s", stdout)
	}
}
