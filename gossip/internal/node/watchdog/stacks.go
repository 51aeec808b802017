package watchdog

import (
	"reflect"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// library is the prefix of the import paths in this module.
const library = "github.com/insecure-scuttlebutt/scuttlebutt/"

// A stack is shared by one or more goroutines.
type stack struct {
	goroutines int
	isParked   bool    // the goroutines are blocked, rather than running
	frames     []frame // innermost first, without those of the runtime
}

type frame struct {
	function string
	file     string
	line     int
	origin   origin
}

// An origin says whose code a frame runs.
type origin int

const (
	fromDependency origin = iota // the standard library, memberlist, or msgpack
	fromLibrary
	fromProgram
)

// process is shared by all nodes, because one function can stop thousands of groups at once, and
// a profile takes time and memory for each goroutine.
var process sampler

// A sampler takes one goroutine profile at a time, and shares it among all callers that were
// waiting when the profile began.
type sampler struct {
	callers atomic.Int64
	begun   atomic.Int64 // the number of profiles

	mu     sync.Mutex
	latest []stack // nil while there are no callers
}

// stacks returns the distinct stacks of the process. The caller must not modify them.
func (s *sampler) stacks() []stack {
	s.callers.Add(1)
	before := s.begun.Load()

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begun.Load() == before {
		s.begun.Add(1)
		s.latest = profile()
	}

	stacks := s.latest
	if s.callers.Add(-1) == 0 {
		s.latest = nil
	}
	return stacks
}

// profile reads the goroutine profile. Unlike runtime.Stack, that does not stop the process while
// it visits the goroutines, and it merges equal stacks.
func profile() []stack {
	var text strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&text, 1) // a Builder cannot fail
	modules := programModules()

	var stacks []stack
	for line := range strings.Lines(text.String()) {
		// Each stack begins with a line such as "3 @ 0x43a0c5 0x4071fd".
		count, addresses, _ := strings.Cut(line, " @ ")
		goroutines, err := strconv.Atoi(count)
		if err != nil {
			continue
		}
		s := resolve(addresses, modules)
		s.goroutines = goroutines
		stacks = append(stacks, s)
	}
	return stacks
}

// resolve returns the stack with the given program counters.
func resolve(addresses string, modules []string) stack {
	var pcs []uintptr
	for address := range strings.FieldsSeq(addresses) {
		if pc, err := strconv.ParseUint(address, 0, 64); err == nil {
			pcs = append(pcs, uintptr(pc))
		}
	}

	var s stack
	frames := runtime.CallersFrames(pcs)
	for more := len(pcs) > 0; more; {
		var f runtime.Frame
		f, more = frames.Next()
		switch {
		case f.Function == "runtime.gopark":
			s.isParked = true
		case !hasAnyPrefix(f.Function, "runtime.", "internal/"):
			s.frames = append(s.frames, frame{f.Function, f.File, f.Line, originOf(f.Function, f.File, modules)})
		}
	}
	return s
}

// programModules returns the prefixes of the functions in the program's modules. They are needed
// because a module's path may lack a dot, as the paths of the standard library do.
func programModules() []string {
	prefixes := []string{"main.", "command-line-arguments"}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return prefixes
	}

	for _, m := range append(info.Deps, &info.Main) {
		prefixes = append(prefixes, m.Path+"/", m.Path+".")
	}
	return prefixes
}

func originOf(function, file string, modules []string) origin {
	host, _, hasSlash := strings.Cut(function, "/")
	hasDomain := hasSlash && strings.Contains(host, ".")
	switch {
	case strings.HasSuffix(file, "_test.go"):
		return fromProgram
	case isLibrary(function):
		return fromLibrary
	case hasAnyPrefix(function, "github.com/hashicorp/memberlist.", "github.com/vmihailenco/msgpack/"):
		return fromDependency
	case hasDomain || hasAnyPrefix(function, modules...):
		return fromProgram
	}
	return fromDependency
}

// isLibrary reports whether the full name of a function or type belongs to the library.
func isLibrary(name string) bool {
	rest, inModule := strings.CutPrefix(name, library)
	return inModule && !hasAnyPrefix(rest, "examples/", "bench/", "gossip/internal/tests/")
}

// customTypeName returns the name of a model's type as stacks show it, and reports whether the
// program has defined that type.
func customTypeName(model any) (name string, isCustom bool) {
	t := reflect.TypeOf(model)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}

	name, _, isGeneric := strings.Cut(t.Name(), "[")
	if isGeneric {
		name += "[...]"
	}
	return name, !isLibrary(t.PkgPath())
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	for _, prefix := range prefixes {
		if strings.HasPrefix(s, prefix) {
			return true
		}
	}
	return false
}
