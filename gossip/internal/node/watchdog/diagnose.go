package watchdog

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Limits on the stacks in one log line.
const (
	maxStacks = 4
	maxBytes  = 8 << 10
	// A stack shows its innermost frames, and those on both sides of the suspected function.
	innerFrames  = 6
	nearbyFrames = 6
)

// The likely causes of a stall.
const (
	reasonCallsNode = "a function that runs under the node's lock has called the node or one of its models, which deadlocks"
	reasonBlocked   = "a function that the node waits for, such as one passed to Update, has not returned"
	reasonLibrary   = "a call into the library is taking a long time"
	reasonUnknown   = "the node's lock has not been released; check that custom models release their read locks"
)

// corePackage is the name prefix of the functions in which goroutines wait for a node's locks.
const corePackage = library + "gossip/internal/node/core."

// blockers lists the name prefixes of the functions that block a node until their callees return. A
// missing entry only lowers the rank of a stack.
var blockers = []string{
	corePackage,
	library + "gossip/engine.",
	library + "gossip.(*Node).publish",
	library + "gossip/internal/node/watch.(*Hub).add",
	library + "gossip/internal/node/watchdog.(*Watchdog).Time",
}

// A rank says how likely a stack is to be the cause of a stall. The locks do not record their
// holders, which would slow down every call, so the stacks are the only evidence.
type rank int

const (
	unrelated        rank = iota
	programCode           // any other code of the program
	waitingCallback       // a callback that waits for a lock, and may be only a victim
	libraryCode           // the library's own code, under a lock
	callback              // a function that the library has called
	modelMethod           // a method of a custom model
	blockingCallback      // a function that one of the blockers has called
)

// A suspect is a stack with its evaluation.
type suspect struct {
	stack     stack
	rank      rank
	culprit   int  // the index of the suspected function's frame
	isWaiting bool // it waits for a lock of a node
}

// A diagnosis holds the fields of a report.
type diagnosis struct {
	reason   string
	function string
	stacks   string
}

// diagnose picks the stacks that most likely cause a stall, given the names of the custom models.
func diagnose(stacks []stack, models []string) diagnosis {
	var suspects []suspect
	for _, s := range stacks {
		if evaluated := evaluate(s, models); evaluated.rank != unrelated {
			suspects = append(suspects, evaluated)
		}
	}
	if len(suspects) == 0 {
		return diagnosis{reason: reasonUnknown}
	}
	slices.SortStableFunc(suspects, compareSuspects)

	first := suspects[0]
	if first.rank == programCode {
		return diagnosis{reason: reasonUnknown, stacks: format(suspects)}
	}

	suspects = slices.DeleteFunc(suspects, func(s suspect) bool { return s.rank == programCode })
	function := path.Base(first.stack.frames[first.culprit].function)
	return diagnosis{reason: first.reason(), function: function, stacks: format(suspects)}
}

// compareSuspects puts the more likely cause first. A goroutine that is running may just be making
// a brief call on another node. One that waits for a lock, or shares its stack with many others,
// may be a victim of the stall rather than its cause.
func compareSuspects(a, b suspect) int {
	return cmp.Or(
		cmp.Compare(b.rank, a.rank),
		trueFirst(a.stack.isParked, b.stack.isParked),
		trueFirst(!a.isWaiting, !b.isWaiting),
		cmp.Compare(a.stack.goroutines, b.stack.goroutines),
	)
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// evaluate ranks a stack, and finds the function to blame in it.
func evaluate(s stack, models []string) suspect {
	frames := s.frames
	result := suspect{stack: s}
	innermost := slices.IndexFunc(frames, func(f frame) bool { return f.origin != fromDependency })
	if innermost < 0 {
		return result
	}
	result.isWaiting = strings.HasPrefix(frames[innermost].function, corePackage)

	// The innermost part of the program's code spans frames[begin:end].
	begin := slices.IndexFunc(frames, func(f frame) bool { return f.origin == fromProgram })
	if begin < 0 {
		begin = len(frames)
	}
	end := begin
	for ; end < len(frames) && frames[end].origin != fromLibrary; end++ {
		if frames[end].origin == fromProgram {
			result.culprit = end
		}
	}

	program, callers := frames[begin:end], frames[end:]
	method := slices.IndexFunc(program, func(f frame) bool { return f.isMethodOf(models) })
	isInProgram := begin == innermost
	isCallback := len(callers) > 0 && !slices.ContainsFunc(program, frame.isLoopBody)
	switch {
	case slices.ContainsFunc(callers, frame.isBlocker):
		result.rank = blockingCallback
	case !result.isWaiting && slices.ContainsFunc(frames, frame.isBlocker):
		result.rank = libraryCode
		result.culprit = innermost
	case method >= 0 && isInProgram:
		result.rank = modelMethod
		result.culprit = begin + method
	case method >= 0 && result.isWaiting:
		result.rank = waitingCallback
		result.culprit = begin + method
	case isCallback && isInProgram:
		result.rank = callback
	case isCallback && result.isWaiting:
		result.rank = waitingCallback
	case len(program) > 0:
		result.rank = programCode
		result.culprit = begin
	}
	return result
}

func (f frame) isBlocker() bool { return hasAnyPrefix(f.function, blockers...) }

// isLoopBody reports whether f is the body of a range loop over an iterator, such as a watch. The
// library holds no lock while such a body runs.
func (f frame) isLoopBody() bool { return strings.Contains(f.function, "-range") }

func (f frame) isMethodOf(types []string) bool {
	return slices.ContainsFunc(types, func(name string) bool {
		return strings.Contains(f.function, ".(*"+name+").") || strings.Contains(f.function, "."+name+".")
	})
}

func (s suspect) reason() string {
	switch {
	case s.rank == libraryCode:
		return reasonLibrary
	case s.isWaiting:
		return reasonCallsNode
	}
	return reasonBlocked
}

// format returns the stacks of the first suspects, within the limits.
func format(suspects []suspect) string {
	var b strings.Builder
	for _, s := range suspects[:min(len(suspects), maxStacks)] {
		fmt.Fprintf(&b, "%d goroutine(s):\n", s.stack.goroutines)
		wasShown := true
		for i, f := range s.stack.frames {
			isShown := i < innerFrames || max(i-s.culprit, s.culprit-i) <= nearbyFrames
			switch {
			case isShown:
				fmt.Fprintf(&b, "  %s %s:%d\n", path.Base(f.function), f.file, f.line)
			case wasShown:
				b.WriteString("  ...\n")
			}
			wasShown = isShown
		}
	}

	text := b.String()
	text = text[:min(len(text), maxBytes)]
	return text[:max(strings.LastIndexByte(text, '\n'), 0)] // whole lines
}
