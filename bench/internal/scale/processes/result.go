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

	// The remaining figures cover only the window.
	Window      report.Number `json:"window_s"`
	CPU         report.Number `json:"cpu_s"`
	MeanCPU     report.Number `json:"cpu_per_node"` // cores
	Bytes       int64         `json:"bytes"`
	Packets     int64         `json:"packets"`
	Connections int64         `json:"connections"`
}

// printTable prints the results, if there are any, grouped by phase.
func (o Options) printTable(w io.Writer, results []result) {
	if len(results) == 0 {
		return
	}

	tags := "without tags"
	if o.shared.Tags {
		tags = "with tags"
	}
	t := report.Table{
		Title: fmt.Sprintf("%d nodes %s, each in its own process\n", o.Nodes, tags) +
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
	if slices.ContainsFunc(results, func(r result) bool { return !r.Isolated }) {
		t.Notes = append(t.Notes, "Bytes, packets, and connections include those of other programs. For a private network, run as root or under unshare -r.")
	}
	t.Print(w)
}

func (o Options) row(r result) []string {
	key := "off"
	if r.Key {
		key = "on"
	}
	known := report.Fixed(r.Known, 1)
	if !r.Settled {
		known = fmt.Sprintf("not in %g s", o.timeout.Seconds())
	}

	return []string{
		r.Phase, key, r.System, report.Fixed(r.Action, 1), known, report.Fixed(r.Window, 1),
		report.Fixed(r.CPU, 2), report.Fixed(100*r.MeanCPU, 3), report.Fixed(100*r.FinalCPU, 3),
		report.Fixed(float64(r.Bytes)/1e6, 3), report.Fixed(float64(r.Packets), 0), report.Fixed(float64(r.Connections), 0),
		report.Fixed(r.FalseFailures, 0), report.Fixed(r.Accused, 0),
	}
}
