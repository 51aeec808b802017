package watchdog

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
)

// Limits on a dump, which stops the process while it visits the goroutines.
const (
	maxDumpedGoroutines = 10_000
	maxDumpBytes        = 64 << 20
)

// dump is like profile, but its stacks also have their outermost frames.
func dump(goroutines int) []stack {
	const bytesPerStack = 16 << 10 // enough for the 100 frames that the runtime prints
	text := make([]byte, min(goroutines*bytesPerStack, maxDumpBytes))
	text = text[:runtime.Stack(text, true)]

	modules := programModules()
	var stacks []stack
	indexes := map[string]int{}
	for trace := range strings.SplitSeq(string(text), "\n\n") {
		s := parseTrace(trace, modules)
		key := fmt.Sprint(s)
		i, isKnown := indexes[key]
		if !isKnown {
			i = len(stacks)
			indexes[key] = i
			stacks = append(stacks, s)
		}
		stacks[i].goroutines++
	}
	return stacks
}

// parseTrace parses one goroutine. After a header, each frame has a line such as "main.f(0x1)", and
// one such as "\t/src/main.go:12 +0x1d".
func parseTrace(trace string, modules []string) stack {
	trace, _, _ = strings.Cut(trace, "\ncreated by ")
	lines := strings.Split(trace, "\n")
	s := stack{isParked: !strings.Contains(lines[0], "[runn")} // "running" or "runnable"

	for i := 2; i < len(lines); i++ {
		position, isPosition := strings.CutPrefix(lines[i], "\t")
		function, _, isCall := strings.CutLast(lines[i-1], "(")
		file, rest, hasLine := strings.CutLast(position, ":")
		if !isPosition || !isCall || !hasLine {
			continue
		}
		number, _, _ := strings.Cut(rest, " ")
		line, _ := strconv.Atoi(number) // it is only shown
		s.add(function, file, line, modules)
	}
	return s
}
