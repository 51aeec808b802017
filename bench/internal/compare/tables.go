package compare

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A column is one column of a result table.
type column struct {
	header   string
	value    func(result) report.Number
	decimals int
}

var (
	columnNodes       = column{"nodes", func(r result) report.Number { return report.Number(r.Nodes) }, 0}
	columnKeys        = column{"total\nkeys", func(r result) report.Number { return report.Number(r.N) }, 0}
	columnWriterKeys  = column{"keys per\nwriter", func(r result) report.Number { return report.Number(r.N) }, 0}
	columnWrittenKeys = column{"total keys\nwritten", func(r result) report.Number { return r.Keys }, 0}
	columnDelivered   = column{"delivered\nwrites/s", func(r result) report.Number { return r.Delivered }, 0}
	columnRequested   = column{"offered\nwrites/s", func(r result) report.Number { return r.Requested }, 0}
	columnRate        = column{"accepted\nwrites/s", func(r result) report.Number { return r.Rate }, 0}
	columnRecords     = column{"keys/s", func(r result) report.Number { return r.Rate }, 0}
	columnSeconds     = column{"seconds", func(r result) report.Number { return r.Seconds }, 4}
	columnP50         = column{"latency\np50 (ms)", func(r result) report.Number { return r.P50 }, 2}
	columnP99         = column{"latency\np99 (ms)", func(r result) report.Number { return r.P99 }, 2}
	columnPerRecord   = column{"bytes\nper key", func(r result) report.Number { return r.Bytes / report.Number(r.N) }, 1}
	columnCPU         = column{"CPU\ntime (s)", func(r result) report.Number { return r.CPU }, 2}
	columnHeap        = column{"heap\ngrowth (MB)", func(r result) report.Number { return r.Heap / 1e6 }, 1}
	columnPeakHeap    = column{"peak\nheap (MB)", func(r result) report.Number { return r.PeakHeap / 1e6 }, 1}
	columnWriteBytes  = column{"bytes sent\nper write", func(r result) report.Number { return r.Bytes / (r.Rate * r.Seconds) }, 0}
	columnWriteCPU    = column{"CPU µs\nper write", func(r result) report.Number { return 1e6 * r.CPU / (r.Rate * r.Seconds) }, 0}
	columnNodeWire    = column{"all bytes/s\nsent per node", func(r result) report.Number { return r.Bytes / r.Seconds / report.Number(r.Nodes) }, 0}
	columnNodeData    = column{"replication bytes/s\nsent per node", func(r result) report.Number { return r.Payload / r.Seconds / report.Number(r.Nodes) }, 0}
	columnNodeCPU     = column{"CPU per node\n(% of a core)", func(r result) report.Number { return 100 * r.CPU / r.Seconds / report.Number(r.Nodes) }, 2}
)

// Notes that explain the columns.
const (
	latencyNote   = "Latency runs from when a write was due until all nodes show it; p50 is the median write, and 99% are within p99."
	loadNote      = "Rates, bytes, and CPU time are totals for all nodes. A run is verified if every node has every value 2 s after the last write."
	deliveredNote = "Writes are accepted when the call returns, and delivered when all nodes show them or a later write of the same key.\n" +
		"A write that is overwritten first may never be sent, so few keys can give a higher rate."
	fetchNote    = "CPU time and heap (including garbage) are totals for all nodes. A run is verified if every value arrived intact."
	baselineNote = "The baseline is hand-written code without replication: a minimal encoding, TCP, and a presized Go map."
)

func catchupTables(w io.Writer, o options, results []result) {
	o.printTable(w, "A new node fetches all keys", results,
		[]column{columnNodes, columnKeys, columnSeconds, columnRecords, columnPerRecord, columnCPU, columnHeap}, fetchNote, baselineNote)
}

func idleTables(w io.Writer, o options, results []result) {
	o.printTable(w, "Cost per node of an idle cluster", results,
		[]column{columnNodes, columnWriterKeys, columnSeconds, columnNodeWire, columnNodeData, columnNodeCPU},
		"Replication bytes exclude membership traffic and transport overhead. A run is verified if every node had every value beforehand.")
}

func latencyTables(w io.Writer, o options, results []result) {
	o.printLoad(w, "Latency at a steady write rate", ofCase(results, "latency"))
	o.printSaturation(w, ofCase(results, "throughput"))
}

func maxrateTables(w io.Writer, o options, results []result) {
	if o.p99 == 0 {
		o.printSaturation(w, results)
		return
	}
	o.printLoad(w, fmt.Sprintf("Highest throughput with a p99 latency of at most %v", o.p99), results)
}

func peerTables(w io.Writer, o options, results []result) {
	o.printTable(w, "A new node fetches all keys", ofCase(results, "fetch"),
		[]column{columnNodes, columnKeys, columnSeconds, columnPerRecord, columnCPU, columnHeap, columnPeakHeap}, fetchNote)
	o.printLoad(w, "Latency at a steady write rate", ofCase(results, "load"))
}

func (o options) printLoad(w io.Writer, title string, results []result) {
	notes := []string{o.describeWorkload(), latencyNote, loadNote}
	for _, group := range groupResults(results) {
		if slices.ContainsFunc(group, func(r result) bool { return r.Rate > 0 && (r.overloaded() || !r.Converged) }) {
			notes = append(notes, fmt.Sprintf("%s (%s) did not keep up in at least one run, whose latencies are lower bounds.", group[0].System, group[0].Case))
		}
	}
	o.printTable(w, title, results,
		[]column{columnNodes, columnWriterKeys, columnWrittenKeys, columnRequested, columnRate, columnP50, columnP99, columnWriteBytes, columnWriteCPU}, notes...)
}

// printSaturation omits latencies, which at saturation only reflect the length of the run.
func (o options) printSaturation(w io.Writer, results []result) {
	o.printTable(w, "Throughput at saturation, without a latency limit", results,
		[]column{columnNodes, columnWriterKeys, columnWrittenKeys, columnRate, columnDelivered, columnWriteBytes, columnWriteCPU},
		o.describeWorkload(), deliveredNote, loadNote)
}

// ofCase returns the results whose case starts with prefix.
func ofCase(results []result, prefix string) []result {
	return slices.DeleteFunc(slices.Clone(results), func(r result) bool { return !strings.HasPrefix(r.Case, prefix) })
}

// systemLabel returns the name that tables and progress lines use for a system.
func systemLabel(name string) string {
	if name == machine.Name {
		return "baseline"
	}
	return name
}

// printTable prints the medians of each group of results, if there are any.
func (o options) printTable(w io.Writer, title string, results []result, columns []column, notes ...string) {
	if len(results) == 0 {
		return
	}
	runs := "medians of the runs"
	if o.runs == 1 {
		runs = "one run"
	}
	t := report.Table{
		Title:       fmt.Sprintf("%s (%s; one process with GOMAXPROCS=%d)", title, runs, runtime.GOMAXPROCS(0)),
		Header:      []string{"case", "system"},
		TextColumns: 1,
		Notes:       notes,
	}
	for _, c := range columns {
		t.Header = append(t.Header, c.header)
	}
	t.Header = append(t.Header, "runs\nverified")
	for _, group := range groupResults(results) {
		row := []string{group[0].Case, systemLabel(group[0].System)}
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
