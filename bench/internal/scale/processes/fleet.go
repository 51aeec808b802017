package processes

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
)

// port is below the range from which Linux picks the ports of outgoing connections.
const port = 17946

// A fleet is a cluster of node processes. Its methods must be called on the goroutine of
// [inNetwork].
type fleet struct {
	program string
	hasData bool // the program accepts writes
	keyed   bool
	subnet  int // keeps concurrent runs apart if they share a network
	views   *views

	running   []*process    // nil for a node that is not running
	killedCPU time.Duration // total of the processes that have ended
	keys      int           // how many have been used
	seed      int           // the node that others join; the first one, until a rollout replaces it

	lastWindow window // of the latest phase
	idleWindow window // of the idle phase
}

// A process is a running node.
type process struct {
	cmd       *exec.Cmd
	stdin     io.Writer
	stderr    bytes.Buffer  // may be read after cmd.Wait
	listening chan struct{} // closed at the first event
	ended     chan struct{} // closed when no more events are read
	err       error         // the reason; set before ended is closed

	mu         sync.Mutex
	dataEvents []node.Event // all but those about members
}

func newFleet(s system, nodes int, keyed, tagged bool) *fleet {
	return &fleet{
		program: s.program, hasData: s.hasData, keyed: keyed, subnet: 1 + rand.IntN(250),
		views: newViews(nodes, tagged), running: make([]*process, nodes),
	}
}

// members returns the indexes of the nodes that have a process, in the order of their first start.
func (f *fleet) members() []int {
	var indexes []int
	for index, p := range f.running {
		if p != nil {
			indexes = append(indexes, index)
		}
	}
	return indexes
}

func (f *fleet) processes(indexes []int) []*process {
	var list []*process
	for _, index := range indexes {
		list = append(list, f.running[index])
	}
	return list
}

// newKeys reserves the numbers of count unused keys, and returns the first.
func (f *fleet) newKeys(count int) int {
	f.keys += count
	return f.keys - count
}

func (f *fleet) address(index int) string {
	return fmt.Sprintf("127.%d.%d.%d:%d", f.subnet, index/250, 1+index%250, port)
}

func (f *fleet) command(index int, generation uint16) *exec.Cmd {
	cmd := exec.Command(f.program, "-name", node.Name(index), "-bind", f.address(index))
	if index != f.seed {
		cmd.Args = append(cmd.Args, "-seed", f.address(f.seed))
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
	stdin, err := p.cmd.StdinPipe()
	if err != nil {
		return err
	}
	p.stdin = stdin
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

	if index != f.seed {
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
		if e.Kind != node.MemberChanged {
			p.record(e)
			continue
		}
		if err := v.apply(index, e); err != nil {
			return err
		}
		setListening()
	}
}

func (p *process) record(e node.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dataEvents = append(p.dataEvents, e)
}

// reported returns the node's events of one kind, which must not be MemberChanged.
func (p *process) reported(kind node.Kind) []node.Event {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.dataEvents), func(e node.Event) bool { return e.Kind != kind })
}

// send sends a command, and does not wait for its effect.
func (p *process) send(op node.Op, key int) error {
	return node.WriteCommand(p.stdin, node.Command{Op: op, Key: uint32(key)})
}

// replace lets a node leave, and then starts one with a new name and address.
func (f *fleet) replace(ctx context.Context, index int) error {
	p := f.running[index]
	f.views.remove(index)
	if err := p.send(node.Leave, 0); err != nil {
		return f.failure(index)
	}
	select {
	case <-p.ended: // its output ends only when it exits
	case <-ctx.Done():
		return ctx.Err()
	}
	f.kill(index)
	if !p.cmd.ProcessState.Success() {
		return p.failure(index)
	}

	successor := len(f.running)
	if index == f.seed {
		f.seed = f.members()[0] // only for the successor, which then takes over
		defer func() { f.seed = successor }()
	}
	f.views.add()
	f.running = append(f.running, nil)
	return f.start(ctx, successor)
}

// suspend stops a node's process for good, but leaves its sockets open.
func (f *fleet) suspend(index int) error {
	f.views.remove(index)
	return suspend(f.running[index].cmd.Process)
}

// failure cleans up after a node whose events have ended, and returns the cause.
func (f *fleet) failure(index int) error {
	p := f.running[index]
	f.kill(index)
	return p.failure(index)
}

// failure describes the end of a process that has been waited for.
func (p *process) failure(index int) error {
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
