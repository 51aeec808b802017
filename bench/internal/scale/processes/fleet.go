package processes

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
)

// port is below the range from which Linux picks the ports of outgoing connections.
const port = 17946

// A fleet is a cluster of node processes. The first node is the seed. Its methods must be called on
// the goroutine of [inNetwork].
type fleet struct {
	program string
	keyed   bool
	subnet  int // keeps concurrent runs apart if they share a network
	views   *views

	running   []*process    // nil for a node that is not running
	killedCPU time.Duration // total of the processes that have been killed
}

// A process is a running node.
type process struct {
	cmd       *exec.Cmd
	stderr    bytes.Buffer  // may be read after cmd.Wait
	listening chan struct{} // closed at the first event
	ended     chan struct{} // closed when no more events are read
	err       error         // the reason; set before ended is closed
}

func newFleet(program string, nodes int, keyed, tagged bool) *fleet {
	return &fleet{program: program, keyed: keyed, subnet: 1 + rand.IntN(250), views: newViews(nodes, tagged), running: make([]*process, nodes)}
}

func (f *fleet) address(index int) string {
	return fmt.Sprintf("127.%d.%d.%d:%d", f.subnet, index/250, 1+index%250, port)
}

func (f *fleet) command(index int, generation uint16) *exec.Cmd {
	cmd := exec.Command(f.program, "-name", node.Name(index), "-bind", f.address(index))
	if index > 0 {
		cmd.Args = append(cmd.Args, "-seed", f.address(0))
	}
	if f.keyed {
		cmd.Args = append(cmd.Args, "-key", strings.Repeat("k", 32))
	}
	if f.views.tagged {
		cmd.Args = append(cmd.Args, "-tag", strconv.Itoa(int(generation)))
	}

	cmd.Env = []string{} // GOGC and the like would change the costs
	setOwnGroup(cmd)
	return cmd
}

// start starts a node's process. For the seed, it also waits until the node listens, so that the
// others cannot find its address closed, or taken by another program.
func (f *fleet) start(ctx context.Context, index int) error {
	generation := f.views.started(index)
	p := &process{cmd: f.command(index, generation), listening: make(chan struct{}), ended: make(chan struct{})}
	p.cmd.Stderr = &p.stderr

	// The command keeps this pipe open. If the benchmark dies, the node reads EOF and exits.
	if _, err := p.cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	f.running[index] = p
	go func() {
		defer close(p.ended)
		p.err = p.readEvents(bufio.NewReader(stdout), f.views, index)
	}()

	if index > 0 {
		return nil
	}
	select {
	case <-p.listening:
		return nil
	case <-p.ended:
		return f.failure(index)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *process) readEvents(r io.Reader, v *views, index int) error {
	setListening := sync.OnceFunc(func() { close(p.listening) })
	for {
		e, err := node.ReadEvent(r)
		if err != nil {
			return err
		}
		if err := v.apply(index, e); err != nil {
			return err
		}
		setListening()
	}
}

// failure cleans up after a node whose events have ended, and returns the cause.
func (f *fleet) failure(index int) error {
	p := f.running[index]
	f.kill(index)
	if message := strings.TrimSpace(p.stderr.String()); message != "" {
		return fmt.Errorf("%s stopped (%v): %s", node.Name(index), p.cmd.ProcessState, message)
	}
	return fmt.Errorf("%s stopped (%v): %w", node.Name(index), p.cmd.ProcessState, p.err)
}

// kill ends a node's process, if it has one, and waits for it.
func (f *fleet) kill(index int) {
	p := f.running[index]
	if p == nil {
		return
	}

	_ = p.cmd.Process.Kill() // it may have exited
	<-p.ended                // before Wait closes the pipe, and before a successor reports
	_ = p.cmd.Wait()         // it reports the kill
	if state := p.cmd.ProcessState; state != nil {
		f.killedCPU += state.UserTime() + state.SystemTime()
	}
	f.running[index] = nil
}

// close ends all processes. It signals all before it waits for any, because a process is slow to
// exit while the others saturate the machine.
func (f *fleet) close() {
	for _, p := range f.running {
		if p != nil {
			_ = p.cmd.Process.Kill() // it may have exited
		}
	}
	for index := range f.running {
		f.kill(index)
	}
}

// sample returns the costs so far. It fails if a node has stopped by itself.
func (f *fleet) sample() (sample, error) {
	s := sample{at: time.Now(), cpu: f.killedCPU}
	for index, p := range f.running {
		if p == nil {
			continue
		}
		select {
		case <-p.ended:
			return s, f.failure(index)
		default:
		}

		cpu, err := cpuTime(p.cmd.Process.Pid)
		if err != nil {
			return s, fmt.Errorf("reading the CPU time of %s: %w", node.Name(index), err)
		}
		s.cpu += cpu
	}

	var err error
	s.traffic, err = readTraffic()
	return s, err
}

// starve gives most of the CPU time to busy processes for d. It lowers the nodes' priority, because
// a fair scheduler would otherwise still give each node the little time that it needs.
func (f *fleet) starve(ctx context.Context, d time.Duration) error {
	for index, p := range f.running {
		restore, err := lowerPriority(p.cmd.Process.Pid)
		if err != nil {
			return fmt.Errorf("lowering the priority of %s: %w", node.Name(index), err)
		}
		defer restore()
	}
	return cluster.Starve(ctx, d)
}
