package compare

import (
	"context"
	"fmt"
	"io"
	"math"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// result is what one run of one case showed of one system. Fields that the case
// does not measure are NaN, or zero where they count.
type result struct {
	Case      string        `json:"case"`
	System    string        `json:"system"`
	Run       int           `json:"run"` // from 1
	Nodes     int           `json:"nodes"`
	N         int           `json:"n"`          // keys: in all for limit and catchup, else of each node
	Requested report.Number `json:"asked_rate"` // writes per second of all nodes, as asked for
	Rate      report.Number `json:"rate"`       // the same, as it was; records per second for limit and catchup
	Seconds   report.Number `json:"seconds"`    // how long what is measured took
	P50       report.Number `json:"p50_ms"`     // from a write until it is visible on all nodes
	P99       report.Number `json:"p99_ms"`
	Bytes     report.Number `json:"bytes"`         // sent on sockets, by all nodes
	Payload   report.Number `json:"payload_bytes"` // of it the application's, before the transport's overhead
	CPU       report.Number `json:"cpu_s"`         // of the whole process
	Heap      report.Number `json:"heap_bytes"`    // by how much the heap grew at most
	Converged bool          `json:"converged"`     // all that was written is visible on all nodes
}

// newResult returns a result that has measured nothing yet.
func newResult(name, system string, run, nodes, n int) result {
	return result{
		Case: name, System: system, Run: run, Nodes: nodes, N: n,
		Requested: report.Missing, Rate: report.Missing, Seconds: report.Missing, P50: report.Missing, P99: report.Missing, Bytes: report.Missing, Payload: report.Missing, CPU: report.Missing, Heap: report.Missing,
	}
}

// column is one of a table of results.
type column struct {
	header   string
	value    func(result) report.Number
	decimals int
}

// The columns that tables are made of.
var (
	columnRequested = column{"writes/s asked", func(r result) report.Number { return r.Requested }, 0}
	columnRate      = column{"writes/s", func(r result) report.Number { return r.Rate }, 0}
	columnRecords   = column{"records/s", func(r result) report.Number { return r.Rate }, 0}
	columnSeconds   = column{"seconds", func(r result) report.Number { return r.Seconds }, 4}
	columnP50       = column{"p50 (ms)", func(r result) report.Number { return r.P50 }, 2}
	columnP99       = column{"p99 (ms)", func(r result) report.Number { return r.P99 }, 2}
	columnPerRecord = column{"bytes/record", func(r result) report.Number { return r.Bytes / report.Number(r.N) }, 1}
	columnBytes     = column{"MB sent", func(r result) report.Number { return r.Bytes / 1e6 }, 2}
	columnCPU       = column{"CPU (s)", func(r result) report.Number { return r.CPU }, 2}
	columnHeap      = column{"heap (MB)", func(r result) report.Number { return r.Heap / 1e6 }, 1}
	columnNodeWire  = column{"bytes/s/node", func(r result) report.Number { return r.Bytes / r.Seconds / report.Number(r.Nodes) }, 0}
	columnNodeData  = column{"payload/s/node", func(r result) report.Number { return r.Payload / r.Seconds / report.Number(r.Nodes) }, 0}
	columnNodeCPU   = column{"CPU % of a core/node", func(r result) report.Number { return 100 * r.CPU / r.Seconds / report.Number(r.Nodes) }, 2}
)

// printResults prints the results of one subcommand for people: a line for each case,
// number of keys and system, with the medians of its runs.
func printResults(w io.Writer, title string, columns []column, results []result) {
	t := report.Table{Title: title, Header: []string{"case", "system", "nodes", "keys"}, TextColumns: 1}
	for _, c := range columns {
		t.Header = append(t.Header, c.header)
	}
	t.Header = append(t.Header, "converged")
	for _, group := range groupResults(results) {
		first := group[0]
		row := []string{first.Case, first.System, report.Fixed(float64(first.Nodes), 0), report.Fixed(float64(first.N), 0)}
		for _, c := range columns {
			row = append(row, report.Fixed(medianOf(group, c.value), c.decimals))
		}
		converged := 0
		for _, r := range group {
			if r.Converged {
				converged++
			}
		}
		t.Add(append(row, fmt.Sprintf("%d of %d", converged, len(group)))...)
	}
	t.Print(w)
}

// groupResults returns the results of the same case, system and number of keys together,
// in the order in which each came first.
func groupResults(results []result) [][]result {
	type key struct {
		name, system string
		nodes, n     int
	}
	var order []key
	groups := map[key][]result{}
	for _, r := range results {
		k := key{r.Case, r.System, r.Nodes, r.N}
		if groups[k] == nil {
			order = append(order, k)
		}
		groups[k] = append(groups[k], r)
	}
	var all [][]result
	for _, k := range order {
		all = append(all, groups[k])
	}
	return all
}

// medianOf is the median of a value over results that have it, NaN if none has.
func medianOf(results []result, value func(result) report.Number) float64 {
	var values []float64
	for _, r := range results {
		if v := float64(value(r)); !math.IsNaN(v) {
			values = append(values, v)
		}
	}
	return report.Quantile(values, 0.5)
}

// timeRatio is the median over runs of how long one system took to how long another did
// in the same run, NaN when no run has both.
func timeRatio(results []result, name, system, other string) float64 {
	took := func(system string, run int) float64 {
		i := slices.IndexFunc(results, func(r result) bool {
			return r.Case == name && r.System == system && r.Run == run && r.Converged
		})
		if i < 0 {
			return math.NaN()
		}
		return float64(results[i].Seconds)
	}
	var ratios []float64
	for run := 1; run <= len(results); run++ {
		if q := took(system, run) / took(other, run); !math.IsNaN(q) {
			ratios = append(ratios, q)
		}
	}
	return report.Quantile(ratios, 0.5)
}

// meter measures what the process uses between two moments.
type meter struct {
	nodes    cluster.Nodes
	cpu      float64
	sent     cluster.Traffic
	heap     uint64
	stop     context.CancelFunc
	loop     sync.WaitGroup
	peakHeap uint64 // the largest heap so far; the loop's until it has ended
}

const heapPollInterval = 10 * time.Millisecond

// startMeter collects garbage and begins to measure.
func startMeter(nodes cluster.Nodes) *meter {
	runtime.GC()
	m := &meter{nodes: nodes, heap: heapBytes()}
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

// finish stops measuring and writes what it was into r, but for the time.
func (m *meter) finish(r *result) {
	cpu, sent := cluster.CPUSeconds(), m.nodes.Traffic()
	m.stop()
	m.loop.Wait()
	r.CPU = report.Number(cpu - m.cpu)
	r.Bytes = report.Number(sent.Wire - m.sent.Wire)
	r.Payload = report.Number(sent.Payload - m.sent.Payload)
	r.Heap = report.Number(max(m.peakHeap, heapBytes()) - m.heap)
}

// heapBytes is the size of all objects on the heap, dead ones that were not
// collected yet included.
func heapBytes() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	if s[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return s[0].Value.Uint64()
}

// setLatencies writes the median and the 99th percentile into r.
func (r *result) setLatencies(ms []float64) {
	slices.Sort(ms)
	r.P50, r.P99 = report.Number(report.Quantile(ms, 0.5)), report.Number(report.Quantile(ms, 0.99))
}
