//go:build system

package alerts

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// A recording holds what Prometheus would have stored, with one scrape per minute. Its times are
// the numbers of scrapes.
type recording struct {
	metrics map[string]bool      // the names to keep
	scrapes []map[string]float64 // by series

	brokenAt    int // the last scrape before the fault
	diagnosedAt int // the last scrape before the remedy
}

func (r *recording) last() int { return len(r.scrapes) - 1 }

// beginScrape starts the next minute.
func (r *recording) beginScrape() { r.scrapes = append(r.scrapes, map[string]float64{}) }

// scrape adds the series of one target to the current minute. A nil registry is a target that is
// down.
func (r *recording) scrape(job, instance string, registry *prometheus.Registry) error {
	samples := r.scrapes[r.last()]
	target := fmt.Sprintf("job=%q,instance=%q", job, instance)
	if registry == nil {
		samples["up{"+target+"}"] = 0
		return nil
	}
	samples["up{"+target+"}"] = 1

	families, err := registry.Gather()
	for _, family := range families {
		name := family.GetName()
		if !r.metrics[name] {
			continue
		}
		for _, m := range family.GetMetric() {
			labels := target
			for _, l := range m.GetLabel() {
				labels += fmt.Sprintf(",%s=%q", l.GetName(), l.GetValue())
			}

			histogram := m.GetHistogram()
			if histogram == nil {
				samples[name+"{"+labels+"}"] = m.GetGauge().GetValue() + m.GetCounter().GetValue() // one is absent
				continue
			}
			for _, b := range histogram.GetBucket() {
				samples[fmt.Sprintf(`%s_bucket{%s,le="%v"}`, name, labels, b.GetUpperBound())] = float64(b.GetCumulativeCount())
			}
			samples[fmt.Sprintf(`%s_bucket{%s,le="+Inf"}`, name, labels)] = float64(histogram.GetSampleCount())
		}
	}
	return err
}

// An inputSeries is a series in the notation of promtool's tests.
type inputSeries struct {
	Series string `json:"series"`
	Values string `json:"values"`
}

// series returns the whole recording. As in Prometheus, a series becomes stale when a scrape lacks
// it.
func (r *recording) series() (all []inputSeries) {
	names := map[string]float64{}
	for _, samples := range r.scrapes {
		maps.Copy(names, samples)
	}

	for _, name := range slices.Sorted(maps.Keys(names)) {
		var values []string
		wasPresent := false
		for _, samples := range r.scrapes {
			value, isPresent := samples[name]
			switch {
			case isPresent:
				values = append(values, strconv.FormatFloat(value, 'f', -1, 64))
			case wasPresent:
				values = append(values, "stale")
			default:
				values = append(values, "_")
			}
			wasPresent = isPresent
		}
		all = append(all, inputSeries{name, strings.Join(values, " ")})
	}
	return all
}
