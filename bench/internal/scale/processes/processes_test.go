//go:build long

package processes

import (
	"flag"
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

func parse(args string, shared Shared) (Options, error) {
	fs := flag.NewFlagSet("scale", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Bool("quick", false, "")
	flags := DefineFlags(fs)
	if err := fs.Parse(strings.Fields(args)); err != nil {
		return Options{}, err
	}
	return flags.Options(shared)
}

func TestInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-rate 5":                               "-rate needs -processes",
		"-processes 1":                          "-processes: 1, want 2",
		"-processes 3 -quick":                   "-quick does not apply",
		"-processes 3 -rate NaN":                "-rate: NaN",
		"-processes 3 -key yes":                 `"yes" is not one of on, off`,
		"-processes 3 -phases restart":          "restart needs -tags",
		"-processes 3 -systems release":         "release needs -against",
		"-processes 3 -systems tree -against v": "-against needs release",
		"-processes 3 -window 0s":               "-window: 0s",
	} {
		if _, err := parse(args, Shared{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", args, err, want)
		}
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

func TestJudge(t *testing.T) {
	o := Options{hold: 10, timeout: 60}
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
