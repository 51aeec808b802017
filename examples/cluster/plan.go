package main

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// plan is the schedule of writes: the lines of the input in order, either once or repeatedly with
// new values.
type plan struct {
	lines    []entry
	interval time.Duration // between writes
	total    int           // number of writes
	limit    time.Duration // ends the run early; 0 means no limit
}

func newPlan(lines []entry, o options) plan {
	p := plan{lines: lines, total: len(lines), interval: o.duration / time.Duration(len(lines))}
	if o.rate > 0 {
		p.interval = time.Duration(float64(time.Second) / o.rate)
	}
	if o.cycle {
		p.limit = o.duration
		p.total = max(1, int(o.duration.Seconds()*o.rate))
	}
	return p
}

// entry returns write i and the index of its key. After the first pass through the input, the value
// includes the number of the pass.
func (p plan) entry(i int) (key int, e entry) {
	key = i % len(p.lines)
	e = p.lines[key]
	if pass := i / len(p.lines); pass > 0 {
		e.value = fmt.Sprintf("%s (%d)", e.value, pass+1)
	}
	return key, e
}

// reached reports whether the given fraction of the run has passed before write i, by either count
// or time.
func (p plan) reached(part float64, i int, elapsed time.Duration) bool {
	byCount := i >= int(part*float64(p.total))
	byTime := p.limit > 0 && elapsed.Seconds() >= part*p.limit.Seconds()
	return byCount || byTime
}

// expired reports whether the time limit has passed. On a slow machine, that happens before all
// writes are done.
func (p plan) expired(elapsed time.Duration) bool { return p.limit > 0 && elapsed >= p.limit }

func (p plan) String() string {
	keys := min(len(p.lines), p.total)
	last := time.Duration(p.total) * p.interval
	return fmt.Sprintf("%d keys, a write every %v for %v", keys, p.interval.Round(time.Microsecond), last.Round(time.Millisecond))
}

// maxLine is the maximum length of an input line in bytes. It is well below the limit on an update.
const maxLine = 512 << 10

// entry is one line of input.
type entry struct{ key, value string }

// findInParents returns the path of the nearest file with the given name, in the working directory
// or one of its parents.
func findInParents(name string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", fmt.Errorf("no %s in this directory or a parent: pass -input FILE", name)
		}
		dir = parent
	}
}

// readInput returns the entries of a file in order. It keeps only the last value of each key,
// because writes at different nodes in the same millisecond are concurrent, and either may win.
func readInput(path string) ([]entry, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("-input: %w", err)
	}
	defer f.Close()
	var entries []entry
	at := make(map[string]int)
	sc := bufio.NewScanner(f)
	sc.Buffer(nil, maxLine)
	for sc.Scan() {
		e, ok := parseLine(sc.Text())
		if !ok {
			continue
		}
		if i, dup := at[e.key]; dup {
			entries[i] = e
			continue
		}
		at[e.key] = len(entries)
		entries = append(entries, e)
	}
	if err := sc.Err(); err != nil {
		return nil, fmt.Errorf("-input %s: %w", path, err)
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("-input %s: the file is empty", path)
	}
	return entries, nil
}

// parseLine returns the first two fields of a line as the key, and the rest as the value. It
// returns false for a blank line.
func parseLine(line string) (entry, bool) {
	first, rest := cutField(line)
	second, rest := cutField(rest)
	switch {
	case first == "":
		return entry{}, false
	case second == "":
		return entry{key: first}, true
	default:
		return entry{key: first + " " + second, value: strings.TrimSpace(rest)}, true
	}
}

func cutField(s string) (field, rest string) {
	s = strings.TrimLeft(s, " \t\r")
	if i := strings.IndexAny(s, " \t\r"); i >= 0 {
		return s[:i], s[i:]
	}
	return s, ""
}
