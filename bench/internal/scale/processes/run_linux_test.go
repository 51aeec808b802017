//go:build long

package processes

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// run runs three tagged nodes, and checks that no process or file remains.
func run(ctx context.Context, t *testing.T, args string, stdout, progress io.Writer) error {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	const common = "-processes 3 -key on -window 1s -hold 1s -tags -settle 0s -rest 1h -json "

	err := Run(ctx, strings.Fields(common+args), stdout, progress)

	if _, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); !errors.Is(err, syscall.ECHILD) {
		t.Errorf("wait = %v, want no child processes", err)
	}
	if left, _ := os.ReadDir(tmp); len(left) > 0 {
		t.Errorf("the run left %v", left)
	}
	return err
}

func TestRun(t *testing.T) {
	var out strings.Builder
	must(t, run(t.Context(), t, "-phases start,restart", &out, io.Discard))

	var phases []string
	for line := range strings.Lines(out.String()) {
		var r result
		must(t, json.Unmarshal([]byte(line), &r))
		phases = append(phases, r.System+" "+r.Phase)
		if !r.Settled || r.CPU <= 0 || r.Bytes <= 0 {
			t.Errorf("got %+v, want a settled cluster with costs", r)
		}
	}
	const want = "tree start, tree restart, memberlist start, memberlist restart"
	if got := strings.Join(phases, ", "); got != want {
		t.Errorf("phases = %s, want %s", got, want)
	}
}

// The run does not wait for collection or for the failure detector, which take too long.
func TestRunChanges(t *testing.T) {
	var out strings.Builder
	must(t, run(t.Context(), t, "-phases deploy,deletes,silence -load 2s -timeout 4s", &out, io.Discard))

	var phases []string
	for line := range strings.Lines(out.String()) {
		var r result
		must(t, json.Unmarshal([]byte(line), &r))
		name := r.System + " " + r.Phase
		phases = append(phases, name)

		ok := r.Bytes > 0
		switch name {
		case "tree deploy", "memberlist deploy":
			ok = ok && r.Settled
		case "tree deletes":
			ok = ok && r.Collection != nil && r.Collection.Deletes > 0 && r.Collection.MeanWait > 0
		case "tree silence":
			ok = ok && r.Delivery != nil && r.Delivery.Writes > 0 && r.Delivery.Missing == 0
		}
		if !ok {
			t.Errorf("got %s, want the figures of that phase", line)
		}
	}
	const want = "tree deploy, tree deletes, tree silence, memberlist deploy, memberlist silence"
	if got := strings.Join(phases, ", "); got != want {
		t.Errorf("phases = %s, want %s", got, want)
	}
}

// cancelWhenIdle is a progress writer that cancels a context when the idle phase begins.
type cancelWhenIdle context.CancelFunc

func (cancel cancelWhenIdle) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "idle") {
		cancel()
	}
	return len(p), nil
}

func TestInterrupt(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := run(ctx, t, "-systems memberlist", io.Discard, cancelWhenIdle(cancel)); !errors.Is(err, context.Canceled) {
		t.Errorf("error = %v, want %v", err, context.Canceled)
	}
}

// A node exits when its input ends, as it does when the benchmark is killed.
func TestNodeEndsWithInput(t *testing.T) {
	systems, err := options{systems: []string{"memberlist"}}.buildSystems(t.Context(), t.TempDir(), io.Discard)
	must(t, err)
	must(t, exec.CommandContext(t.Context(), systems[0].program).Run())
}

// The library's initialization must not count toward memberlist's startup.
func TestMemberlistLacksLibrary(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "./node/memberlist").Output()
	must(t, err)
	for pkg := range strings.FieldsSeq(string(out)) {
		if strings.Contains(pkg, "scuttlebutt") && !strings.Contains(pkg, nodeDir) {
			t.Errorf("the memberlist node links %s", pkg)
		}
	}
}
