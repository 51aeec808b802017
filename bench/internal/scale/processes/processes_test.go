//go:build long

package processes

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-rate 5":                               "-processes is required",
		"-processes 1":                          "-processes: 1, want 2",
		"-processes 3 -rest 0s":                 "-rest: 0s",
		"-processes 3 -settle -1s":              "-settle: -1s",
		"-processes 3 -overload -1s":            "-overload: -1s",
		"-processes 3 -rate NaN":                "-rate: NaN",
		"-processes 3 -key yes":                 `"yes" is not one of on, off`,
		"-processes 3 -phases restart":          "restart needs -tags",
		"-processes 3 -phases idle,tail":        "tail needs restart",
		"-processes 3 -phases rollout":          "need idle",
		"-processes 3 -phases idle,rollout":     "rollout needs -tags",
		"-processes 3 -systems release":         "release needs -against",
		"-processes 3 -systems tree -against v": "-against needs release",
		"-processes 3 -load 0s":                 "-load: 0s",
		"-processes 3 -phases deletes -load 1s": "want at least 2s",
		"-processes 3 -window 0s":               "-window: 0s",
	} {
		if _, err := parseFlags(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", args, err, want)
		}
	}
}

func TestExcessOverIdle(t *testing.T) {
	at := func(second, cpu, bytes int64) sample {
		return sample{at: time.Unix(second, 0), cpu: time.Duration(cpu) * time.Second, traffic: traffic{bytes: bytes}}
	}
	idle := window{at(10, 5, 1000), at(20, 7, 1100)}
	tail := window{at(50, 20, 2000), at(80, 30, 3000)}
	if cpu, bytes := tail.excessOver(idle); cpu != 4 || bytes != 700 {
		t.Errorf("the excess is %v s and %v bytes, want 4 and 700", cpu, bytes)
	}
}

// Only the current tag completes a view, and only the failure of a running process is false.
func TestViews(t *testing.T) {
	v := newViews(2, true)
	var now int64
	see := func(observer int, member, generation uint16, live bool) {
		now++
		must(t, v.apply(observer, node.Event{UnixNano: now, Member: member, Generation: generation, Live: live}))
	}
	check := func(step string, wantComplete bool, wantFailures int) {
		t.Helper()
		since, complete := v.completeSince()
		failures, _ := v.takeFailures()
		if complete != wantComplete || failures != wantFailures {
			t.Errorf("%s: complete = %t with %d false failures, want %t with %d", step, complete, failures, wantComplete, wantFailures)
		}
		if complete && since.UnixNano() != now {
			t.Errorf("%s: complete since %d, want %d", step, since.UnixNano(), now)
		}
	}

	v.started(0)
	v.started(1)
	see(0, 0, 1, true)
	see(1, 0, 1, true)
	see(1, 1, 1, true)
	see(0, 1, 0, true)
	check("missing tag", false, 0)
	see(0, 1, 0, false)
	check("failure", false, 1)
	see(0, 1, 1, true)
	check("recovery", true, 0)

	v.started(1)
	see(1, 0, 1, true)
	see(1, 1, 2, true)
	check("old tag", false, 0)
	see(0, 1, 0, false)
	check("failure of the killed process", false, 0)
	see(0, 1, 2, true)
	check("new tag", true, 0)
	see(0, 1, 0, false)
	check("failure of the new process", false, 1)
}

// A view is complete only without the nodes that are gone, and dropping them is no false failure.
func TestViewsOfReplacement(t *testing.T) {
	v := newViews(2, false)
	see := func(observer int, member uint16, live bool) {
		must(t, v.apply(observer, node.Event{Member: member, Live: live}))
	}
	check := func(step string, want bool) {
		t.Helper()
		_, complete := v.completeSince()
		if failures, _ := v.takeFailures(); complete != want || failures != 0 {
			t.Errorf("%s: complete = %t with %d false failures, want %t with none", step, complete, failures, want)
		}
	}

	v.started(0)
	v.started(1)
	see(0, 0, true)
	see(0, 1, true)
	see(1, 0, true)
	v.remove(1)
	see(1, 0, false)
	check("unnoticed departure", false)
	see(0, 1, false)
	check("departure", true)

	v.add()
	v.started(2)
	see(2, 0, true)
	see(2, 2, true)
	check("unnoticed replacement", false)
	see(0, 2, true)
	check("replacement", true)
}

// at returns the time that is ms milliseconds after the epoch.
func at(ms int64) time.Time { return time.UnixMilli(ms) }

func event(ms int64, number uint32) node.Event {
	return node.Event{UnixNano: at(ms).UnixNano(), Number: number}
}

func TestSummarizeCollection(t *testing.T) {
	deleted := []time.Time{at(2000), at(4000), at(6000)} // the first is part of the warm-up
	counts := [][]node.Event{
		{event(0, 1), event(500, 3), event(14_000, 1), event(26_000, 0)}, // waits of 10 s and 20 s
		{event(500, 3), event(10_000, 2), event(34_000, 1)},              // 30 s, and at least 40 s
	}
	got := *summarizeCollection(deleted, counts, at(3000), at(46_000))
	want := collection{Deletes: 2, MeanWait: 25, LongestWait: 40, Uncollected: 1}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSummarizeDelivery(t *testing.T) {
	const firstKey = 7
	lost := []time.Time{at(1000), at(16_000)}
	var written []time.Time
	var prompt, slow []node.Event
	for i, w := range []struct{ at, delay int64 }{
		{0, 9000},      // before the first loss
		{1100, 500},    // on time
		{5000, 1000},   // late
		{5001, 2000},   // still late
		{17_000, 3000}, // late after the second loss
		{21_000, -1},   // missing, and therefore still late
	} {
		key := uint32(firstKey + i)
		written = append(written, at(w.at))
		prompt = append(prompt, event(w.at+1, key))
		if w.delay >= 0 {
			slow = append(slow, event(w.at+w.delay, key))
		}
	}

	arrivals := []map[int]time.Time{arrivalTimes(slow, firstKey), arrivalTimes(prompt, firstKey)}
	got := *summarizeDelivery(written, lost, arrivals, at(29_000))
	want := delivery{Losses: 2, Writes: 5, Late: 4, StillLate: 2, Median: 2, Slowest: 8, Missing: 1}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestJudge(t *testing.T) {
	o := options{hold: 10, timeout: 60}
	for _, tt := range []struct {
		known, now                 time.Duration
		complete, settled, decided bool
	}{
		{now: 59},
		{now: 60, decided: true},
		{complete: true, known: 55, now: 64},
		{complete: true, known: 55, now: 65, settled: true, decided: true},
		{complete: true, known: 61, now: 80, decided: true},
	} {
		if settled, decided := o.judge(tt.complete, tt.known, tt.now); settled != tt.settled || decided != tt.decided {
			t.Errorf("judge = %t, %t; want %+v", settled, decided, tt)
		}
	}
}
