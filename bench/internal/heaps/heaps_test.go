//go:build long

// Package heaps measures how much of the latency under load is due to nodes that share a process, and so a heap.
package heaps

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"
)

var rate = flag.Int("rate", 100_000, "writes per second of the whole cluster")

const clusterSize = 8

// BenchmarkHeaps runs the same load on nodes in one process, and on nodes in a process each. It reports the time from
// when a write was due until all nodes showed it. The processes inherit GOGC and GOMEMLIMIT.
func BenchmarkHeaps(b *testing.B) {
	for _, processes := range []int{1, clusterSize} {
		b.Run(fmt.Sprintf("processes=%d", processes), func(b *testing.B) {
			var latencies []time.Duration
			for b.Loop() {
				l := load{Rate: *rate / clusterSize, Keys: 50_000, WarmUp: 2 * time.Second, Duration: 3 * time.Second}
				latencies = append(latencies, measure(b, processes, l)...)
			}
			slices.Sort(latencies)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(latencies[len(latencies)/2].Seconds()*1000, "median-latency-ms")
			b.ReportMetric(latencies[len(latencies)*99/100].Seconds()*1000, "p99-latency-ms")
		})
	}
}

func TestEverySampleArrives(t *testing.T) {
	l := load{Rate: 10 * sampleEvery, Keys: 10, WarmUp: 100 * time.Millisecond, Duration: 200 * time.Millisecond}
	latencies := measure(t, 2, l)
	if want := 2 * clusterSize; len(latencies) != want || slices.Min(latencies) <= 0 {
		t.Errorf("got latencies %v, want %d positive ones", latencies, want)
	}
}

// measure runs a load, and returns for each sampled write its latency at the slowest node.
func measure(tb testing.TB, processes int, l load) []time.Duration {
	var workers []*worker
	var seeds []string
	for i := range processes {
		w := startWorker(tb)
		defer w.stop()
		count := clusterSize / processes
		w.send(assignment{First: i * count, Count: count, Seeds: seeds})
		w.receive(&seeds)
		workers = append(workers, w)
	}
	l.Begin = time.Now()
	for _, w := range workers {
		w.send(l)
	}
	slowest := make([]time.Duration, clusterSize*l.samples())
	for _, w := range workers {
		var byNode [][]time.Duration
		w.receive(&byNode)
		for _, latencies := range byNode {
			for i, latency := range latencies {
				slowest[i] = max(slowest[i], latency)
			}
		}
	}
	return slowest
}

// A worker is a child process that runs [serve].
type worker struct {
	tb   testing.TB
	in   *json.Encoder
	out  *json.Decoder
	stop func()
}

func startWorker(tb testing.TB) *worker {
	cmd := exec.CommandContext(tb.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), workerEnv+"=1")
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		tb.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	stop := func() {
		_ = stdin.Close() // Wait reports any failure
		if err := cmd.Wait(); err != nil {
			tb.Error(err)
		}
	}
	return &worker{tb: tb, in: json.NewEncoder(stdin), out: json.NewDecoder(stdout), stop: stop}
}

func (w *worker) send(v any) {
	if err := w.in.Encode(v); err != nil {
		w.tb.Fatalf("sending to a worker: %v", err)
	}
}

func (w *worker) receive(v any) {
	if err := w.out.Decode(v); err != nil {
		w.tb.Fatalf("receiving from a worker: %v", err)
	}
}
