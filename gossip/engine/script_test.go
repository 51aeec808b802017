package engine_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestScripts runs the scripts in testdata/recovery, which show why each mechanism of collection and repair
// exists. The README in that directory lists the commands. A script must print the same for every seed, which keeps
// timing and the choice of peers out of its output. The seed also chooses the size of the reserve.
func TestScripts(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/recovery", func(t *testing.T, path string) {
		if strings.HasSuffix(path, ".md") {
			return
		}
		for i := range max(len(reserveSizes["any"]), *seeds/2) { // few seeds suffice, because the scripts choose the faults
			seed := *firstSeed + int64(i)
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
				datadriven.RunTest(t, path, newScript(t, seed).runBlock)
			})
		}
	})
}

// reserveSizes holds the values of engine.Unsafe.MaxReserve for each argument of the command
// "reserve". With the size 1, every tombstone overflows.
var reserveSizes = map[string][]int64{
	"any":     {0, 1, -1},
	"none":    {1, -1},
	"default": {0},
	"two":     {2500},
}

// A script is the state of a running script.
type script struct {
	t         *testing.T
	pos       string // the current block and command, for failures
	seed      int64
	reserve   string // a key of reserveSizes
	now       time.Time
	processes []*process
	printer   scriptPrinter
}

func newScript(t *testing.T, seed int64) *script {
	return &script{t: t, seed: seed, reserve: "any", now: startTime}
}

// runBlock runs the commands of one block, one for each line, and returns their output.
func (s *script) runBlock(t *testing.T, d *datadriven.TestData) string {
	first := d.Cmd
	for _, arg := range d.CmdArgs {
		first += " " + arg.String()
	}
	for line := range strings.Lines(first + "\n" + d.Input) {
		s.pos = d.Pos + ": " + strings.TrimSpace(line)
		s.runLine(line)
	}
	for _, p := range s.processes {
		if err := p.engine.Check(); err != nil {
			t.Errorf("%s: %s: %v", d.Pos, p.label, err)
		}
	}
	return s.printer.endBlock()
}

func (s *script) runLine(line string) {
	words := strings.Fields(line)
	command, args := words[0], words[1:]
	switch command {
	case "reserve":
		s.reserve = args[0]
	case "start":
		s.start(args)
	case "restart":
		s.restart(s.process(args[0]))
	case "leave":
		s.leave(s.process(args[0]), s.process(args[1]))
	case "quit":
		s.quit(s.process(args[0]))
	case "sync":
		for _, label := range args {
			s.process(label).beginSync()
		}
	case "retire":
		for _, name := range args[1:] {
			s.must(s.process(args[0]).engine.Retire(s.now, name))
		}
	case "handoff":
		s.handOff(s.process(args[0]), s.process(args[1]))

	case "set", "delete", "add", "reset":
		for _, arg := range args[1:] {
			s.must(s.process(args[0]).write(command, arg))
		}
	case "damage":
		p := s.process(args[0])
		p.engine.Flip(p.find(args[1]).Dot)
	case "scrub":
		s.process(args[0]).engine.Scrub()

	case "network":
		s.partition(args)
		s.updateMembership()
	case "cut":
		s.partition(args)
	case "detect":
		s.detect(s.process(args[0]), args[1:])
	case "follow":
		s.follow(s.process(args[0]), s.process(args[1]))
	case "run":
		d, err := time.ParseDuration(args[0])
		s.must(err)
		s.run(d)
	case "tick":
		s.tick(args)
	case "exchange":
		s.exchange(args)
	case "push":
		s.push(s.process(args[0]), s.process(args[1]))

	case "trace":
		s.must(s.printer.trace(args))
	case "show":
		for _, label := range args[1:] {
			s.must(s.printer.show(args[0], s.process(label)))
		}
	case "await":
		s.printer.await(s.process(args[0]), s.process(args[1]))
	case "repeat":
		s.repeat(s.number(args[0]), strings.Join(args[1:], " "))
	default:
		s.t.Fatalf("%s: unknown command", s.pos)
	}
}

// repeat runs commands, which are separated by semicolons, n times. It replaces $ with the number of the iteration.
func (s *script) repeat(n int, commands string) {
	for i := 1; i <= n; i++ {
		for line := range strings.SplitSeq(commands, ";") {
			s.runLine(strings.ReplaceAll(line, "$", strconv.Itoa(i)))
		}
	}
}

func (s *script) process(label string) *process {
	i := slices.IndexFunc(s.processes, func(p *process) bool { return p.label == label })
	if i < 0 {
		s.t.Fatalf("%s: unknown process %q", s.pos, label)
	}
	return s.processes[i]
}

func (s *script) number(text string) int {
	n, err := strconv.Atoi(text)
	s.must(err)
	return n
}

func (s *script) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %v", s.pos, err)
	}
}
