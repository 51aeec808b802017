package blobs

import (
	"context"
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

type result struct {
	mebibytes       int
	before          []float64 // latencies of writes without a transfer, in milliseconds
	download, fetch series
}

// A series has the measurements of one kind of transfer in all runs.
type series struct {
	seconds   []float64
	heap      []float64 // peak growth, in MiB
	latencies []float64 // of writes, in milliseconds
}

func (s *series) measure(ctx context.Context, watch *pace.Stopwatch, transfer func() error) error {
	stop := watchHeap()
	latencies, err := watch.During(ctx, func() error {
		begin := time.Now()
		err := transfer()
		s.seconds = append(s.seconds, time.Since(begin).Seconds())
		return err
	})
	s.heap, s.latencies = append(s.heap, float64(stop())/mib), append(s.latencies, latencies...)
	return err
}

// watchHeap samples the heap until stop is called, which returns its peak growth in bytes.
func watchHeap() (stop func() uint64) {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	read := func() uint64 {
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	runtime.GC()
	runtime.GC() // a sync.Pool keeps the buffers of earlier transfers for one collection
	base, growth := read(), make(chan uint64)
	stopped := make(chan struct{})
	go func() {
		for peak, tick := base, time.Tick(time.Millisecond); ; {
			select {
			case <-tick:
				peak = max(peak, read())
			case <-stopped:
				growth <- max(peak, read()) - base
				return
			}
		}
	}()
	return func() uint64 {
		close(stopped)
		return <-growth
	}
}

func (r result) table() *report.Table {
	t := &report.Table{
		Title: fmt.Sprintf("Transfers of %d MiB, and the latency of writes meanwhile\n", r.mebibytes) +
			"Heap growth is the peak of both ends together. Latency runs from when a write was due until the other node shows it.\n" + pace.TimerNote,
		Header: []string{"transfer", "median time (s)", "MB/s", "heap growth (MiB)", "writes timed", "write latency (ms): median", "p99"},
	}
	add := func(name string, s series) {
		seconds := report.Quantile(s.seconds, 0.5)
		t.Add(name, report.Fixed(seconds, 2), report.Fixed(float64(r.mebibytes)*mib/1e6/seconds, 0), report.Fixed(report.Quantile(s.heap, 1), 1),
			report.Fixed(len(s.latencies), 0), report.Fixed(report.Quantile(s.latencies, 0.5), 2), report.Fixed(report.Quantile(s.latencies, 0.99), 2))
	}
	add("none", series{latencies: r.before})
	add("HTTPS download", r.download)
	add("blob fetch", r.fetch)
	return t
}

// ratio estimates the duration of a fetch divided by that of the download in the same run.
func (r result) ratio() report.Estimate {
	var ratios []float64
	for i, seconds := range r.fetch.seconds {
		ratios = append(ratios, seconds/r.download.seconds[i])
	}
	return report.EstimateMedian(ratios)
}

func (r result) targets() []report.Target {
	return []report.Target{
		report.AtMost("duration of a fetch, relative to a download", r.ratio().Median, 1.2, 2, ""),
		report.AtMost("heap growth of a fetch, mean of both ends", report.Quantile(r.fetch.heap, 1)/2, 4, 1, " MiB"),
		report.AtMost("median write during a fetch", report.Quantile(r.fetch.latencies, 0.5), 5, 2, " ms"),
	}
}
