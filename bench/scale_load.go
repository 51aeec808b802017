package main

import (
	"iter"
	"slices"
	"time"
)

// digestKind is how nodes tell each other what they know.
type digestKind string

const (
	sketchDigest digestKind = "sketch"
	vectorDigest digestKind = "vector"
)

// loadResult is what a node of a whole cluster took, while some nodes wrote once a second.
type loadResult struct {
	Case     string     `json:"case"` // "simulated load" or "real load"
	Nodes    int        `json:"nodes"`
	Digest   digestKind `json:"digest"`
	Writers  int        `json:"writers"`
	Partial  bool       `json:"partial"`                 // of the nodes that know only their neighbours, and the writers
	Messages number     `json:"messages_per_s_per_node"` // sent, without those of membership
	Bytes    number     `json:"bytes_per_s_per_node"`
	CPU      number     `json:"cpu_per_node"` // seconds per second
	Memory   number     `json:"memory_bytes_per_node"`
	P50      number     `json:"p50_ms"` // from a write until all nodes show it
	P99      number     `json:"p99_ms"`
	Max      number     `json:"max_ms"`
}

var loadHeader = []string{"nodes", "digest", "each knows", "writers", "messages/s", "bytes/s", "CPU % of a core", "MB", "a write everywhere: p50 (ms)", "p99", "longest"}

func (r loadResult) row() []string {
	knows := "all"
	if r.Partial {
		knows = "neighbours"
	}
	return []string{
		fixed(float64(r.Nodes), 0), string(r.Digest), knows, fixed(float64(r.Writers), 0), fixed(float64(r.Messages), 1), fixed(float64(r.Bytes), 0),
		fixed(100*float64(r.CPU), 4), fixed(float64(r.Memory)/1e6, 2), fixed(float64(r.P50), 1), fixed(float64(r.P99), 1), fixed(float64(r.Max), 1),
	}
}

// setCosts notes what some nodes together took in some time: seconds of processors, and what they sent.
func (r *loadResult) setCosts(nodes int, d time.Duration, cpu float64, before, after traffic) {
	total := number(d.Seconds() * float64(nodes))
	r.CPU, r.Messages, r.Bytes = number(cpu)/total, number(after.messages-before.messages)/total, number(after.wire-before.wire)/total
}

// writerCounts returns how many nodes write under each load.
func writerCounts(maxWriters int) []int { return slices.Compact([]int{0, 1, maxWriters}) }

// writeSchedule iterates over the writes of some time: when each is made, and by which node. Each writer writes once a
// second, and they take turns evenly.
func writeSchedule(writers, nodes int, d time.Duration) iter.Seq2[time.Duration, int] {
	return func(yield func(time.Duration, int) bool) {
		for i := 0; writers > 0; i++ {
			at := time.Duration(i) * time.Second / time.Duration(writers)
			if at >= d || !yield(at, i%writers*nodes/writers) {
				return
			}
		}
	}
}
