package main

import (
	"math"
)

// The metrics of package gossip that the table shows.
const (
	metricTransport = "scuttlebutt_transport_total" // includes the bytes that the sockets carry
	metricStaleness = "scuttlebutt_staleness_seconds"
)

// sample is a reading of a node's counters.
type sample struct {
	in, out           float64 // updates applied from other nodes, and updates sent
	bytesIn, bytesOut float64
	stale             histogram
}

// histogram is a Prometheus histogram: counts[i] values were at most bounds[i].
type histogram struct {
	bounds []float64
	counts []float64
}

// takeSample reads a node's counters from its status and its metrics.
func takeSample(m *member) sample {
	stats := m.node.Status().Stats
	s := sample{in: float64(stats.UpdatesApplied), out: float64(stats.UpdatesSent)}
	families, err := m.metrics.Gather()
	if err != nil {
		return s
	}
	for _, f := range families {
		for _, metric := range f.GetMetric() {
			switch f.GetName() {
			case metricStaleness:
				h := metric.GetHistogram()
				for _, b := range h.GetBucket() {
					s.stale.bounds = append(s.stale.bounds, b.GetUpperBound())
					s.stale.counts = append(s.stale.counts, float64(b.GetCumulativeCount()))
				}
				s.stale.bounds = append(s.stale.bounds, math.Inf(1))
				s.stale.counts = append(s.stale.counts, float64(h.GetSampleCount()))
			case metricTransport:
				for _, label := range metric.GetLabel() {
					switch label.GetValue() {
					case "udp_bytes_in", "tcp_bytes_in":
						s.bytesIn += metric.GetCounter().GetValue()
					case "udp_bytes_out", "tcp_bytes_out":
						s.bytesOut += metric.GetCounter().GetValue()
					}
				}
			}
		}
	}
	return s
}

// minus returns the values that were counted since the earlier reading o.
func (h histogram) minus(o histogram) histogram {
	d := histogram{bounds: h.bounds, counts: make([]float64, len(h.counts))}
	copy(d.counts, h.counts)
	for i := range min(len(d.counts), len(o.counts)) {
		d.counts[i] -= o.counts[i]
	}
	return d
}

// quantile estimates and formats the q-quantile of a histogram of seconds. Like Prometheus, it
// interpolates linearly within a bucket.
func (h histogram) quantile(q float64) string {
	if len(h.counts) == 0 || h.counts[len(h.counts)-1] == 0 {
		return "-"
	}
	rank := q * h.counts[len(h.counts)-1]
	lower, below := 0.0, 0.0
	for i, n := range h.counts {
		if n >= rank {
			if math.IsInf(h.bounds[i], 1) {
				return ">" + formatSeconds(lower)
			}
			return formatSeconds(lower + (h.bounds[i]-lower)*(rank-below)/(n-below))
		}
		lower, below = h.bounds[i], n
	}
	return "-"
}
