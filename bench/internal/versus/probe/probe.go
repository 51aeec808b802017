// Package probe measures the main benchmarks through the public API.
//
// The versus command copies this directory into the source of each release, so the package must
// compile in all of them. It may import only the standard library and the packages gossip, memnet,
// and model. It must use reflection for a method or field that the first release lacks, and a build
// tag for a type.
//
// # Application workloads
//
// Four workloads imitate applications. Their loads are totals for all nodes.
//
//   - flags: A Map of 1,000 structs with five fields. Each second has 1 write and 500 reads.
//   - cache: A Map of up to 50,000 entries, with random TTLs from a second to an hour. Each second
//     has 10 writes and 100 reads.
//   - queue: A Map with a backlog of 100 jobs. Each second has 10 jobs, each added by one node, and
//     read and deleted by another.
//   - registry: A PresenceMap of up to 5,000 services. Releases before 0.6 lack this type. Each
//     second has 5 registrations, changes, or withdrawals, and 100 lookups.
//
// Sizes and rates are proportional to -n; the list shows the default. Every release gets the same
// calls at the same times.
//
// Five nodes with the default configuration run on one thread, in virtual time, on an in-memory
// network with a delay of 1 ms. They have no stores, watches, or membership traffic. After a
// warm-up of two minutes, they are busy with the load for 20 minutes, and then idle for 20. The
// idle period includes collecting the last tombstones, and cache entries keep expiring in it.
//
// Each period has three results, which are totals for all nodes. None comes from a node's own
// statistics.
//
//   - Sent: the bytes of all messages, counted by the network.
//   - CPU: the real CPU time of the process, including the load and the network.
//   - Heap: the live heap at the end of the period, including keys and values, minus the heap
//     before the nodes started.
//
// The program keeps its own record of the writes. A run fails unless every node holds exactly the
// recorded keys and values, both after the warm-up and at the end. It also fails if the load does
// not finish within its period.
//
// Some costs appear only when nodes collect at different times, so the nodes start about 2 s apart.
// Their random choices still differ between rounds, so read the range of the ratios as well as the
// median. Three rounds reveal only large changes in CPU time; raise -rounds for small ones.
package probe

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"time"
)

// A Case is a group of benchmarks that run in one process.
type Case struct {
	Name       string
	Benchmarks []string // names of its results
	run        func(*session) error
}

// Cases lists all cases.
var Cases = slices.Concat(operations, workloads)

// operations lists the cases that measure the cost of one operation.
var operations = []Case{
	{"catchup", []string{"catchup"}, catchup},
	{"live", []string{"live"}, live},
	{"hot", []string{"hot"}, hot},
	{"struct", []string{"struct"}, hotStruct},
	valueCase("ring", newRingMember),
	valueCase("login", newLogin),
	valueCase("rules", newRuleSet),
	{"edit", []string{"edit"}, edit},
	{"start", []string{"start"}, startFromLogs},
	{"attach", []string{"attach"}, attach},
	keyedCase("Map", newMap),
	keyedCase("Set", newSet),
	keyedCase("Register", newRegister),
	keyedCase("Counter", newCounter),
}

// workloads lists the cases that imitate an application in virtual time.
var workloads = []Case{
	workloadCase("flags", flags),
	workloadCase("cache", cache),
	workloadCase("queue", queue),
	workloadCase("registry", registry),
}

// IsWorkload reports whether the case imitates an application in virtual time.
func (c Case) IsWorkload() bool {
	return slices.ContainsFunc(workloads, func(w Case) bool { return w.Name == c.Name })
}

// The metrics of a [Result]. Each is a cost per operation, or for a workload, the total of all
// nodes in one [Period].
const (
	Elapsed = "elapsed_ns"
	CPU     = "cpu_ns"
	Allocs  = "allocs"
	Bytes   = "bytes"      // allocated, including garbage
	Heap    = "heap_bytes" // retained; only workloads include the keys and values
	Sent    = "sent_bytes" // passed to the network
)

// Results maps the name of each benchmark to its result. It is empty if the release lacks a feature
// that the case needs.
type Results map[string]Result

// A Result maps the metrics of one benchmark to their values.
type Result map[string]float64

// Main runs a case, prints its [Results] as JSON, and returns the exit status. The arguments are the
// name of the case, the number of keys, and an empty directory, which the caller removes.
func Main(args []string, stdout, stderr io.Writer) int {
	results, err := run(args)
	if err == nil {
		err = json.NewEncoder(stdout).Encode(results)
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	return 0
}

func run(args []string) (Results, error) {
	if len(args) != 3 {
		return nil, errors.New("want the arguments CASE KEYS DIRECTORY")
	}
	i := slices.IndexFunc(Cases, func(c Case) bool { return c.Name == args[0] })
	if i < 0 {
		return nil, fmt.Errorf("unknown case %q", args[0])
	}
	n, err := strconv.Atoi(args[1])
	if err != nil || n < 1 {
		return nil, fmt.Errorf("invalid number of keys %q", args[1])
	}
	s := &session{n: n, dir: args[2], results: Results{}}
	if err := Cases[i].run(s); err != nil && !errors.Is(err, errUnsupported) {
		return nil, err
	}
	return s.results, nil
}

// errUnsupported means that the release lacks a feature that the case needs.
var errUnsupported = errors.New("not supported by this release")

// A session is one run of a case. Its nodes run until the process exits.
type session struct {
	n       int // number of keys
	dir     string
	results Results
}

// measure runs f, which performs ops operations, and records the cost per operation to the whole process.
func (s *session) measure(name string, ops int, f func() error) error {
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began, cpu := time.Now(), cpuTime()
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	elapsed, cpu := time.Since(began), cpuTime()-cpu
	runtime.ReadMemStats(&after)
	r := Result{
		Elapsed: float64(elapsed) / float64(ops),
		Allocs:  float64(after.Mallocs-before.Mallocs) / float64(ops),
		Bytes:   float64(after.TotalAlloc-before.TotalAlloc) / float64(ops),
	}
	if cpu > 0 {
		r[CPU] = float64(cpu) / float64(ops)
	}
	s.results[name] = r
	return nil
}

// liveHeap returns the bytes of all reachable objects.
func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // the first collection only moves the contents of pools aside
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// awaitTimeout limits every wait, so that a release that loses data fails instead of hanging.
const awaitTimeout = 2 * time.Minute

// await polls until done returns true.
func await(what string, done func() bool) error {
	for began := time.Now(); !done(); time.Sleep(time.Millisecond) {
		if time.Since(began) > awaitTimeout {
			return fmt.Errorf("timed out waiting for %s", what)
		}
	}
	return nil
}
