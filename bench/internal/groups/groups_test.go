//go:build long

package groups

import (
	"bytes"
	"io"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

func TestQuick(t *testing.T) {
	var out bytes.Buffer
	if err := Run(t.Context(), []string{"-quick", "-targets", "-n", "4"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`4 groups in memory, idle`, `2 stored groups, idle`, `8 groups fetch 1\.0 MB`, `of \d targets met\n$`,
		`(pass|short) +heap and stacks per idle group: `, `(pass|short) +traffic of an idle node`,
		`(pass|short) +disk per stored group: [1-9]`, `(pass|short) +median write to the parent`,
	} {
		if !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("the output does not match %q:\n%s", want, &out)
		}
	}
}

func TestIdleTargets(t *testing.T) {
	r := idleResult{
		groups: 10, cpu: math.NaN(), sent: 15_100,
		before: footprint{heap: 1 << 20, goroutines: 100, descriptors: 20},
		after:  footprint{heap: 1<<20 + 30*100<<10, stacks: 30 * 11 << 10, goroutines: 405, descriptors: 146, disk: 30 * 256 << 10},
	}
	inMemory := r.targets()
	r.stored = true
	var got strings.Builder
	report.PrintTargets(&got, append(inMemory, r.targets()...))
	const want = `short  heap and stacks per idle group: 111 KiB, want at most 110 KiB
pass   goroutines per idle group: 10, want at most 10
short  traffic of an idle node with 10 groups in memory: 15.1 KB/s, want at most 15.0 KB/s
pass   disk per stored group: 256 KiB, want at most 256 KiB
short  file descriptors per stored group: 4, want at most 3
2 of 5 targets met
`
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func TestPathRate(t *testing.T) {
	p, start := newPath(), time.Now()
	defer p.close()
	p.limit(pathRate)
	for i, step := range []struct {
		at   time.Duration
		size int
		want time.Duration
	}{
		{0, 125_000, 10*time.Millisecond - maxCredit},
		{0, 12_500, 11*time.Millisecond - maxCredit}, // waits for the first
		{time.Second, 125_000, 1010*time.Millisecond - maxCredit},
	} {
		if got := p.reserve(start.Add(step.at), step.size).Sub(start); got != step.want {
			t.Errorf("step %d: %d bytes at %v have crossed at %v, want %v", i, step.size, step.at, got, step.want)
		}
	}
}

func TestVerify(t *testing.T) {
	get := func(string) ([]byte, bool) { return valueOf(0, 0), true }
	for _, tt := range []struct {
		group, keys int
		ok          bool
	}{{0, 1, true}, {1, 1, false}, {0, 2, false}} {
		if err := verify(get, tt.group, tt.keys); (err == nil) != tt.ok {
			t.Errorf("verify(group %d, %d keys) = %v, want success %t", tt.group, tt.keys, err, tt.ok)
		}
	}
}
