//go:build long

package heaps

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	workerEnv   = "BENCH_HEAPS_WORKER" // set in child processes
	sampleEvery = 100                  // one in this many writes is timed
)

func TestMain(m *testing.M) {
	if os.Getenv(workerEnv) == "" {
		os.Exit(m.Run())
	}
	if err := serve(); err != nil {
		log.Fatal(err)
	}
}

// An assignment tells a worker which nodes to start.
type assignment struct {
	First, Count int
	Seeds        []string
}

// serve reads an assignment, and answers with the addresses of all nodes so far. It then reads a load, and answers with
// each node's latencies. The nodes run until the input ends, because other workers may still need their writes.
func serve() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	in := json.NewDecoder(os.Stdin)
	out := json.NewEncoder(os.Stdout)

	var a assignment
	if err := in.Decode(&a); err != nil {
		return err
	}
	maps := make([]model.Map[[]byte], a.Count)
	for i := range maps {
		cfg := gossip.Config{Name: fmt.Sprint("n", a.First+i), Bind: "127.0.0.1:0", Join: a.Seeds, Logger: slog.New(slog.DiscardHandler)}
		node, err := gossip.Start(ctx, cfg)
		if err != nil {
			return err
		}
		if err := node.Attach("map", &maps[i]); err != nil {
			return err
		}
		a.Seeds = append(a.Seeds, node.Status().Addr)
	}
	if err := out.Encode(a.Seeds); err != nil {
		return err
	}

	var l load
	if err := in.Decode(&l); err != nil {
		return err
	}
	latencies := make([][]time.Duration, a.Count)
	errs := make([]error, 2*a.Count)
	var all sync.WaitGroup
	for i := range maps {
		all.Go(func() { errs[2*i] = l.write(ctx, &maps[i], a.First+i) })
		all.Go(func() { latencies[i], errs[2*i+1] = l.observe(ctx, &maps[i]) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if err := out.Encode(latencies); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// A load is the schedule of each node's writes. All processes know it, so each can time the writes of the others.
type load struct {
	Rate, Keys       int // per node
	Begin            time.Time
	WarmUp, Duration time.Duration
}

// due returns when a node's write with the sequence number seq is due.
func (l load) due(seq int) time.Time {
	return l.Begin.Add(time.Duration(seq) * time.Second / time.Duration(l.Rate))
}

func (l load) writesIn(d time.Duration) int { return int(d * time.Duration(l.Rate) / time.Second) }

// samples returns the number of timed writes per node.
func (l load) samples() int { return l.writesIn(l.Duration) / sampleEvery }

// write makes all writes of one node, however late.
func (l load) write(ctx context.Context, m *model.Map[[]byte], node int) error {
	value := make([]byte, cluster.ValueSize)
	for seq := range l.writesIn(l.WarmUp + l.Duration) {
		if wait := time.Until(l.due(seq)); wait > 0 {
			time.Sleep(max(wait, time.Millisecond))
		}
		binary.BigEndian.PutUint64(value, uint64(seq))
		if err := m.Set(ctx, cluster.Key(node, seq%l.Keys), value); err != nil {
			return err
		}
	}
	return nil
}

// observe polls m until it has shown all timed writes, and returns their latencies, ordered by writer.
func (l load) observe(ctx context.Context, m *model.Map[[]byte]) ([]time.Duration, error) {
	latencies := make([]time.Duration, clusterSize*l.samples())
	var seen [clusterSize]int // by writer
	for left := len(latencies); left > 0; time.Sleep(2 * time.Millisecond) {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("%d timed writes did not arrive: %w", left, err)
		}
		for writer := range seen {
			for seen[writer] < l.samples() {
				seq := l.writesIn(l.WarmUp) + seen[writer]*sampleEvery + writer*sampleEvery/clusterSize
				value, ok := m.Get(cluster.Key(writer, seq%l.Keys))
				if !ok || binary.BigEndian.Uint64(value) < uint64(seq) {
					break
				}
				latencies[writer*l.samples()+seen[writer]] = time.Since(l.due(seq))
				seen[writer]++
				left--
			}
		}
	}
	return latencies, nil
}
