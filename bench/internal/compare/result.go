package compare

import (
	"context"
	"math"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A result holds the measurements of one run of one case on one system. Values that the case does
// not measure are [report.Missing].
type result struct {
	Case      string        `json:"case"`
	System    string        `json:"system"`
	Run       int           `json:"run"` // starts at 1
	Nodes     int           `json:"nodes"`
	N         int           `json:"n"`          // keys: the total for catchup, otherwise per writer
	Requested report.Number `json:"asked_rate"` // total writes per second requested
	Rate      report.Number `json:"rate"`       // achieved rate; records per second for catchup
	Seconds   report.Number `json:"seconds"`    // length of the measurement
	P50       report.Number `json:"p50_ms"`     // from when a write was due until it is visible on all nodes
	P99       report.Number `json:"p99_ms"`
	Bytes     report.Number `json:"bytes"`            // written to sockets by all nodes
	Payload   report.Number `json:"payload_bytes"`    // Bytes without membership traffic and transport overhead
	CPU       report.Number `json:"cpu_s"`            // of the whole process
	Heap      report.Number `json:"heap_bytes"`       // peak heap growth
	PeakHeap  report.Number `json:"peak_heap_bytes"`  // peak heap of all nodes, including the data that they already had
	Delivered report.Number `json:"delivered_rate"`   // writes per second, including the time until all nodes have them
	Keys      report.Number `json:"total_keys"`       // on one node, at the end of a load
	Unstarted int           `json:"unstarted_writes"` // writes that were due, but never started
	Converged bool          `json:"converged"`        // all writes are visible on all nodes
}

// newResult returns a result in which all measurements are missing.
func newResult(name, system string, nodes, n int) result {
	return result{
		Case: name, System: system, Nodes: nodes, N: n, Delivered: report.Missing, Keys: report.Missing,
		Requested: report.Missing, Rate: report.Missing, Seconds: report.Missing, P50: report.Missing, P99: report.Missing, Bytes: report.Missing, Payload: report.Missing, CPU: report.Missing, Heap: report.Missing, PeakHeap: report.Missing,
	}
}

// groupResults groups results by case, system, and size, in order of first appearance.
func groupResults(results []result) [][]result {
	var groups [][]result
	for _, r := range results {
		i := slices.IndexFunc(groups, func(g []result) bool {
			return g[0].Case == r.Case && g[0].System == r.System && g[0].Nodes == r.Nodes && g[0].N == r.N
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return groups
}

// medianOf returns the median of a value over the results that have it, or NaN if none does.
func medianOf(results []result, value func(result) report.Number) float64 {
	var values []float64
	for _, r := range results {
		if v := float64(value(r)); !math.IsNaN(v) {
			values = append(values, v)
		}
	}
	return report.Quantile(values, 0.5)
}

// A meter measures the CPU time, traffic, and heap growth of an interval.
type meter struct {
	nodes    cluster.Nodes
	cpu      float64
	sent     cluster.Traffic
	heap     uint64
	stop     context.CancelFunc
	loop     sync.WaitGroup
	peakHeap uint64 // owned by the loop until it ends
}

const heapPollInterval = 10 * time.Millisecond

// startMeter runs the garbage collector and then starts measuring.
func startMeter(nodes cluster.Nodes) *meter {
	m := &meter{nodes: nodes, heap: liveHeap()}
	m.peakHeap = m.heap
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	m.loop.Go(func() {
		tick := time.NewTicker(heapPollInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				m.peakHeap = max(m.peakHeap, heapBytes())
			case <-ctx.Done():
				return
			}
		}
	})
	m.sent, m.cpu = nodes.Traffic(), cluster.CPUSeconds()
	return m
}

// finish stops the meter and stores its measurements in r.
func (m *meter) finish(r *result) {
	cpu, sent := cluster.CPUSeconds(), m.nodes.Traffic()
	m.stop()
	m.loop.Wait()
	r.CPU = report.Number(cpu - m.cpu)
	r.Bytes = report.Number(sent.Wire - m.sent.Wire)
	r.Payload = report.Number(sent.Payload - m.sent.Payload)
	r.Heap = report.Number(max(m.peakHeap, heapBytes()) - m.heap)
}

// liveHeap returns the size of the heap without garbage.
func liveHeap() uint64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its items for one cycle
	return heapBytes()
}

// heapBytes returns the size of all heap objects, including garbage.
func heapBytes() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	if s[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return s[0].Value.Uint64()
}
