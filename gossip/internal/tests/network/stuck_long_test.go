//go:build long && unix

package network

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests need real time and a child process: a deadlock on a mutex stops the clock of a
// bubble, and its goroutines never end.

const stuckEnv = "GOSSIP_TEST_STUCK"

func init() { childMains[stuckEnv] = runStuck }

// A stallPrinter copies the log lines about stalls to standard output, and drops all others.
type stallPrinter struct{}

func (stallPrinter) Write(line []byte) (int, error) {
	if !strings.Contains(string(line), "stuck") {
		return len(line), nil
	}
	return os.Stdout.Write(line)
}

// runStuck prints its stalls, and makes an Update whose function behaves as mode says.
func runStuck(mode string) error {
	ctx := context.Background()
	logger := slog.New(slog.NewTextHandler(stallPrinter{}, nil))
	n, err := gossip.Start(ctx, gossip.Config{Name: "a", Bind: "127.0.0.1:0", Interval: 50 * time.Millisecond, Logger: logger})
	if err != nil {
		return err
	}
	var m model.Map[int]
	if err := n.Attach("s", &m); err != nil {
		return err
	}

	err = m.Update(ctx, "k", func(int, bool) int {
		if mode == "deadlock" {
			for range 5000 {
				go func() { _ = m.Set(ctx, "victim", 1) }()
			}
			return m.Len()
		}
		time.Sleep(500 * time.Millisecond) // until a tick waits for the lock
		fmt.Println("locked")
		_, _ = io.ReadAll(os.Stdin)
		return 1
	})
	if err != nil {
		return err
	}
	return n.Close()
}

func TestDeadlockIsReported(t *testing.T) {
	t.Parallel()
	cmd := childCommand(t, stuckEnv, "deadlock")
	stdout, err := cmd.StdoutPipe()
	fixture.Must(t, err)
	fixture.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	timeout := time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() })
	defer timeout.Stop()

	line, err := bufio.NewReader(stdout).ReadString('\n')
	fixture.Must(t, err)
	t.Log(line)
	for _, want := range []string{"the node is stuck", "has called the node", "function=network.runStuck.func1 ", ".Len "} {
		if !strings.Contains(line, want) {
			t.Errorf("the line lacks %q", want)
		}
	}
}

func TestSuspensionIsNotReported(t *testing.T) {
	t.Parallel()
	cmd := childCommand(t, stuckEnv, "wait")
	stdin, err := cmd.StdinPipe()
	fixture.Must(t, err)
	stdout, err := cmd.StdoutPipe()
	fixture.Must(t, err)
	fixture.Must(t, cmd.Start())
	output := bufio.NewReader(stdout)
	_, err = output.ReadString('\n')
	fixture.Must(t, err)

	fixture.Must(t, cmd.Process.Signal(syscall.SIGSTOP))
	time.Sleep(11 * time.Second)
	fixture.Must(t, cmd.Process.Signal(syscall.SIGCONT))
	time.Sleep(200 * time.Millisecond) // overdue timers fire while the lock is still held
	fixture.Must(t, stdin.Close())

	logged, err := io.ReadAll(output)
	fixture.Must(t, err)
	fixture.Must(t, cmd.Wait())
	if len(logged) > 0 {
		t.Errorf("logged %s, want nothing", logged)
	}
}
