package processes

import (
	"fmt"
	"io"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A result describes one phase of one cluster.
type result struct {
	Case     string `json:"case"` // "processes"
	Phase    string `json:"phase"`
	System   string `json:"system"`
	Nodes    int    `json:"nodes"`
	Key      bool   `json:"key"`
	Tags     bool   `json:"tags"`
	Isolated bool   `json:"isolated"` // the traffic excludes other programs

	Action        report.Number `json:"action_s"`
	Settled       bool          `json:"settled"`
	Known         report.Number `json:"all_known_s"` // after the action; missing unless Settled
	FalseFailures int           `json:"false_failures"`
	Accused       int           `json:"accused"`
	FinalCPU      report.Number `json:"final_cpu_per_node"` // cores, during the last finalPeriod

	Collection *collection `json:"collection,omitempty"` // only in the deletes phase
	Delivery   *delivery   `json:"delivery,omitempty"`   // only in the silence phase, if the system has data
	Leftovers  *leftovers  `json:"leftovers,omitempty"`  // only in the tail and rollout phases

	// The remaining figures cover only the window.
	Window      report.Number `json:"window_s"`
	CPU         report.Number `json:"cpu_s"`
	MeanCPU     report.Number `json:"cpu_per_node"` // cores
	Bytes       int64         `json:"bytes"`
	ByteRate    report.Number `json:"bytes_per_s_per_node"`
	Packets     int64         `json:"packets"`
	Connections int64         `json:"connections"`
}

// printTables prints the results, if there are any.
func (o options) printTables(w io.Writer, results []result) {
	if len(results) > 0 {
		o.printCosts(w, results)
	}
	if slices.ContainsFunc(results, func(r result) bool { return r.Collection != nil }) {
		printCollection(w, results)
	}
	if slices.ContainsFunc(results, func(r result) bool { return r.Delivery != nil }) {
		printDelivery(w, results)
	}
	if slices.ContainsFunc(results, func(r result) bool { return r.Leftovers != nil }) {
		printLeftovers(w, results)
	}
}

// printCosts prints the figures that all phases have, grouped by phase.
func (o options) printCosts(w io.Writer, results []result) {
	tags := "without tags"
	if o.tags {
		tags = "with tags"
	}
	t := report.Table{
		Title: fmt.Sprintf("%d nodes %s, each in its own process\n", o.nodes, tags) +
			"Costs are those of all nodes during the window. The time until all know each other runs from the end of the action.",
		Header: []string{
			"phase", "key", "system", "action\n(s)", "all known\n(s)", "window\n(s)", "CPU\n(s)", "% of a core\nper node", "final",
			"MB", "packets", "connections", "false\nfailures", "accused",
		},
		TextColumns: 2,
	}

	slices.SortStableFunc(results, func(a, b result) int {
		return slices.Index(o.phases, a.Phase) - slices.Index(o.phases, b.Phase)
	})
	for _, r := range results {
		t.Add(o.row(r)...)
	}

	if slices.ContainsFunc(results, func(r result) bool { return !r.Settled }) {
		t.Notes = append(t.Notes, "A cluster that does not settle skips its later phases.")
	}
	if slices.ContainsFunc(results, func(r result) bool { return r.Phase == "silence" && r.Delivery == nil }) {
		t.Notes = append(t.Notes, "memberlist writes nothing in the silence phase, so compare only the time until all know of the last loss.")
	}
	if slices.ContainsFunc(results, func(r result) bool { return !r.Isolated }) {
		t.Notes = append(t.Notes, "Bytes, packets, and connections include those of other programs. For a private network, run as root or under unshare -r.")
	}
	t.Print(w)
}

func (r result) key() string {
	if r.Key {
		return "on"
	}
	return "off"
}

func (o options) row(r result) []string {
	known := report.Fixed(r.Known, 1)
	if !r.Settled {
		known = fmt.Sprintf("not in %g s", o.timeout.Seconds())
	}

	return []string{
		r.Phase, r.key(), r.System, report.Fixed(r.Action, 1), known, report.Fixed(r.Window, 1),
		report.Fixed(r.CPU, 2), report.Fixed(100*r.MeanCPU, 3), report.Fixed(100*r.FinalCPU, 3),
		report.Fixed(float64(r.Bytes)/1e6, 3), report.Fixed(float64(r.Packets), 0), report.Fixed(float64(r.Connections), 0),
		report.Fixed(r.FalseFailures, 0), report.Fixed(r.Accused, 0),
	}
}

func printCollection(w io.Writer, results []result) {
	t := report.Table{
		Title:       fmt.Sprintf("One delete every %v\nA tombstone waits from its delete until a node collects it.", deleteInterval),
		Header:      []string{"key", "system", "deletes", "bytes/s\nper node", "mean\nwait (s)", "longest\nwait (s)", "never\ncollected"},
		TextColumns: 1,
	}
	for _, r := range results {
		if c := r.Collection; c != nil {
			t.Add(r.key(), r.System, report.Fixed(c.Deletes, 0), report.Fixed(r.ByteRate, 0),
				report.Fixed(c.MeanWait, 1), report.Fixed(c.LongestWait, 1), report.Fixed(c.Uncollected, 0))
		}
	}
	t.Print(w)
}

func printDelivery(w io.Writer, results []result) {
	t := report.Table{
		Title: fmt.Sprintf("Writes while hosts go silent\nA write is late if it takes over %v to reach all healthy nodes.", lateAfter),
		Header: []string{
			"key", "system", "losses", "writes", "late", fmt.Sprintf("of those, written\nover %v after a loss", rerouteTime),
			"median\n(ms)", "slowest\n(ms)", "never\narrived",
		},
		TextColumns: 1,
	}
	for _, r := range results {
		if d := r.Delivery; d != nil {
			t.Add(r.key(), r.System, report.Fixed(d.Losses, 0), report.Fixed(d.Writes, 0), report.Fixed(d.Late, 0), report.Fixed(d.StillLate, 0),
				report.Fixed(1000*d.Median, 0), report.Fixed(1000*d.Slowest, 0), report.Fixed(d.Missing, 0))
		}
	}
	t.Print(w)
}

func printLeftovers(w io.Writer, results []result) {
	t := report.Table{
		Title:       "Costs until the leftovers of ended processes are collected\nThe excess is what remains after subtracting an idle cluster's cost for the same time.",
		Header:      []string{"phase", "key", "system", "collected\nby (s)", "window\n(s)", "CPU\n(s)", "excess", "MB", "excess"},
		TextColumns: 2,
	}
	for _, r := range results {
		if l := r.Leftovers; l != nil {
			t.Add(r.Phase, r.key(), r.System, report.Fixed(l.Collected, 0), report.Fixed(r.Window, 0),
				report.Fixed(r.CPU, 1), report.Fixed(l.ExcessCPU, 1), report.Fixed(float64(r.Bytes)/1e6, 1), report.Fixed(l.ExcessBytes/1e6, 1))
		}
	}
	t.Print(w)
}

// summary returns the main figures in one line, to show before the tables are complete.
func (o options) summary(r result) string {
	s := fmt.Sprintf("all known after %.1f s", r.Known)
	if !r.Settled {
		s = fmt.Sprintf("not settled in %g s", o.timeout.Seconds())
	}
	s += fmt.Sprintf("; in %.0f s: %.1f s of CPU, %.1f MB, %d connections; %d false failures",
		r.Window, r.CPU, float64(r.Bytes)/1e6, r.Connections, r.FalseFailures)

	if c := r.Collection; c != nil {
		s += fmt.Sprintf("; %.0f bytes/s per node; tombstones waited %.1f s, at most %.1f s; %d never collected",
			r.ByteRate, c.MeanWait, c.LongestWait, c.Uncollected)
	}
	if l := r.Leftovers; l != nil {
		s += fmt.Sprintf("; above idle: %.1f s of CPU, %.1f MB", l.ExcessCPU, l.ExcessBytes/1e6)
	}
	if d := r.Delivery; d != nil {
		s += fmt.Sprintf("; %d of %d writes late, %d of them written over %v after a loss; slowest %.2f s; %d never arrived",
			d.Late, d.Writes, d.StillLate, rerouteTime, d.Slowest, d.Missing)
	}
	return s
}
