package compare

import (
	"io"
	"math"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A ratio compares one measurement of this library with a peer's.
type ratio struct {
	caseName, peer, column string
	keys                   int
	estimate               report.Estimate
}

// pairedRatios divides this library's results by each peer's in the same run. A run counts only if
// both systems converged, and a ratio without such a run is left out.
func pairedRatios(results []result, columns []column) (ratios []ratio) {
	type pair struct {
		caseName  string
		keys, run int
	}
	ours := map[pair]result{}
	for _, r := range results {
		if r.System == ourSystem {
			ours[pair{r.Case, r.N, r.Run}] = r
		}
	}
	for _, group := range groupResults(results) {
		for _, c := range columns {
			var values []float64
			for _, r := range group {
				our := ours[pair{r.Case, r.N, r.Run}]
				if q := float64(c.value(our) / c.value(r)); our.Converged && r.Converged && !math.IsNaN(q) && !math.IsInf(q, 0) {
					values = append(values, q)
				}
			}
			if r := group[0]; r.System != ourSystem && len(values) > 0 {
				ratios = append(ratios, ratio{r.Case, r.System, c.header, r.N, report.EstimateMedian(values)})
			}
		}
	}
	return ratios
}

func printRatios(w io.Writer, ratios []ratio) {
	if len(ratios) == 0 {
		return
	}
	t := report.Table{
		Title:  ourSystem + " ÷ peer: medians of the ratios within each run that both verified; keys are per writer under load, and the total for a fetch",
		Header: []string{"case", "peer", "measurement", "keys", "ratio", "95% interval", "runs"}, TextColumns: 2,
	}
	for _, r := range ratios {
		e := r.estimate
		t.Add(r.caseName, systemLabel(r.peer), strings.ReplaceAll(r.column, "\n", " "), report.Fixed(r.keys, 0), report.Fixed(e.Median, 2), e.Interval(2), report.Fixed(e.N, 0))
	}
	t.Print(w)
}
