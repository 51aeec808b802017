// Package proctest builds programs and runs them as child processes of a test.
//
// It imports only the standard library, so that a test can check a program from the outside.
package proctest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// timeout limits every wait. It is long, because the machine may be busy.
const timeout = 2 * time.Minute

// A Process is a child process. Its methods end the test if they fail.
type Process struct {
	Cmd            *exec.Cmd
	Stdout, Stderr Buffer
	Exited         chan struct{} // closed once the output is complete, and Cmd.ProcessState is set

	t    testing.TB
	name string
}

// Start starts cmd, collects its output, and kills it when the test ends. A test that fails logs the
// end of the output. A data race in the process fails the test.
func Start(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{Cmd: cmd, Exited: make(chan struct{}), t: t, name: name}
	cmd.Stdout, cmd.Stderr = &p.Stdout, &p.Stderr
	endWithParent(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatalf("starting %s: %v", name, err)
	}
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		close(p.Exited)
	}()
	t.Cleanup(func() {
		p.Kill()
		if log := p.Stderr.String(); strings.Contains(log, "WARNING: DATA RACE") {
			t.Errorf("%s has a data race:\n%s", name, log)
		} else if t.Failed() {
			t.Logf("the output of %s (%s) ends with:\n%s%s", name, cmd.ProcessState, p.Stdout.Tail(), p.Stderr.Tail())
		}
	})
	return p
}

// HasExited reports whether the process has exited.
func (p *Process) HasExited() bool {
	select {
	case <-p.Exited:
		return true
	default:
		return false
	}
}

// Signal sends a signal to the process, which must be running.
func (p *Process) Signal(sig os.Signal) {
	p.t.Helper()
	if err := p.Cmd.Process.Signal(sig); err != nil {
		p.t.Fatalf("sending the signal %q to %s: %v", sig, p.name, err)
	}
}

// Wait waits until the process exits. It returns the exit status, or -1 if a signal ended it.
func (p *Process) Wait() int {
	p.t.Helper()
	p.Await("its exit", p.HasExited)
	return p.Cmd.ProcessState.ExitCode()
}

// WaitOK waits until the process exits, which it must do with status 0.
func (p *Process) WaitOK() {
	p.t.Helper()
	if p.Wait() != 0 {
		p.t.Fatalf("%s ended with %s, want exit status 0", p.name, p.Cmd.ProcessState)
	}
}

// Stop calls Signal and then Wait.
func (p *Process) Stop(sig os.Signal) int {
	p.t.Helper()
	p.Signal(sig)
	return p.Wait()
}

// Terminate sends SIGTERM, and then calls WaitOK.
func (p *Process) Terminate() {
	p.t.Helper()
	p.Signal(syscall.SIGTERM)
	p.WaitOK()
}

// Kill ends the process as a crash would, if it is still running, and waits until it has exited.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill()
	<-p.Exited
}

// Await polls until ok returns true. It fails if the process exits first. After a timeout, it fails
// with the stacks of the process's goroutines.
func (p *Process) Await(what string, ok func() bool) {
	p.t.Helper()
	deadline := time.After(timeout)
	for exited := p.HasExited(); !ok(); {
		if exited {
			p.t.Fatalf("%s ended with %s while the test waited for %s", p.name, p.Cmd.ProcessState, what)
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-p.Exited:
			exited = true
		case <-deadline:
			_ = p.Cmd.Process.Signal(syscall.SIGQUIT)
			time.AfterFunc(5*time.Second, p.Kill)
			<-p.Exited
			p.t.Fatalf("%s: timed out waiting for %s:\n%s", p.name, what, &p.Stderr)
		}
	}
}

// AwaitLine waits until either output has a whole line that contains text, and returns the rest of
// that line.
func (p *Process) AwaitLine(text string) (rest string) {
	p.t.Helper()
	in := func(b *Buffer) (ok bool) {
		_, rest, _ = strings.Cut(b.String(), text)
		rest, _, ok = strings.Cut(rest, "\n")
		return ok
	}
	p.Await(fmt.Sprintf("the output %q", text), func() bool { return in(&p.Stdout) || in(&p.Stderr) })
	return rest
}

// AwaitServing waits for the first line of standard output, in which the examples' servers announce
// a node's name and addresses.
func (p *Process) AwaitServing(node string) (gossip, http string) {
	p.t.Helper()
	p.Await("its first line", func() bool { return strings.Contains(p.Stdout.String(), "\n") })
	if _, err := fmt.Sscanf(p.Stdout.String(), "serving name="+node+" gossip=%s http=%s\n", &gossip, &http); err != nil {
		p.t.Fatalf("%s printed %q, want its name and addresses: %v", p.name, &p.Stdout, err)
	}
	return gossip, http
}
