//go:build long

package scale

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Tests that call Run must not be parallel, because it changes the garbage collector's settings.
func TestMain(m *testing.M) {
	ballastSize = 1 << 20 // the size affects only the measured times
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(cluster.ProbeGoroutine))
}

// A simulated exchange carries exactly the updates that one node lacks, and real nodes discover
// each other and replicate their writes.
func TestScale(t *testing.T) {
	var out bytes.Buffer
	if err := Run(t.Context(), []string{"-quick", "-rest", "20ms", "-settle", "20ms", "-json", "-nodes", "10,40"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	for line := range strings.Lines(out.String()) {
		var r struct {
			exchangeResult
			Known float64 `json:"known_s"`
			Max   float64 `json:"max_ms"`
		}
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		seen[r.Case]++
		if r.Case == "exchange" && r.Nodes == 40 && r.Differ == 0 && (r.Bytes > 400) != (r.Digest == vectorDigest) {
			t.Errorf("got %swant at most 400 bytes with a sketch, and more with a vector", line)
		}
		if r.Case == "exchange" && (r.Updates != report.Number(r.Differ) || r.Messages < 2 || r.Bytes <= 100*r.Updates) {
			t.Errorf("want %d updates of 100 bytes: %s", r.Differ, line)
		}
		if r.Case == "real" && (r.Nodes != 8 || r.Known <= 0 || r.Max <= 0) {
			t.Errorf("got %swant 8 nodes and positive times", line)
		}
	}
	if want := map[string]int{"exchange": 12, "simulated load": 10, "real": 2, "real load": 4}; !maps.Equal(seen, want) {
		t.Errorf("results by case = %v, want %v", seen, want)
	}
}

// In a whole simulated cluster, each write reaches all nodes within a few hops, and each node
// receives it about once.
func TestScaleLoads(t *testing.T) {
	t.Parallel()
	for partial, rows := range map[bool]int{false: 3, true: 6} {
		all, err := simulateLoads(t.Context(), meshConfig{60, 6, sketchDigest, partial})
		if err != nil || len(all) != rows {
			t.Fatalf("simulateLoads(partial=%t) = %v, %v; want %d rows", partial, all, err, rows)
		}
		if r := all[rows/3-1]; r.Partial != partial || all[0].Partial || r.Writers != 0 || r.Messages <= 0 || r.Bytes > 100 {
			t.Errorf("idle: got %+v, want some messages and at most 100 bytes per second", r)
		}
		if r := all[rows-1]; r.Writers != 6 || r.Messages < 5 || r.Messages > 18 || !(r.P50 >= 1 && r.Max <= 5) {
			t.Errorf("6 writers: got %+v, want 5 to 18 messages per second and a latency of 1 to 5 ms", r)
		}
	}
}

func TestScaleFlags(t *testing.T) {
	file := filepath.Join(t.TempDir(), "profile")
	for _, tt := range []struct {
		args []string
		ok   bool
		want []string // in the output or the error
	}{
		{nil, true, []string{"simulated cluster\n", "\n3 ", "real nodes in one process\n", "\n2 "}},
		{[]string{"-json", "-tags", "-digests", "sketch"}, true, []string{`"tags":true`}},
		{[]string{"-writers", "-1"}, false, []string{"-writers: -1"}},
		{[]string{"-cpuprofile", file}, false, []string{"exactly one kind in -digests"}},
		{[]string{"-json", "-cpuprofile", file, "-digests", "sketch", "-writers", "9"}, true, []string{`"nodes":3,"digest":"sketch","writers":3`}},
	} {
		var out bytes.Buffer
		err := Run(t.Context(), append(strings.Fields("-quick -rest 20ms -settle 20ms -nodes 3 -real 2"), tt.args...), &out, io.Discard)
		for _, want := range tt.want {
			if (err == nil) != tt.ok || !strings.Contains(fmt.Sprint(&out, err), want) {
				t.Errorf("Run(%q) = %v, want success %t and the text %q; output:\n%s", tt.args, err, tt.ok, want, &out)
			}
		}
	}
	if b, err := os.ReadFile(file); len(b) == 0 {
		t.Errorf("the CPU profile is empty or missing: %v", err)
	}
}

// Discovery may take any time while it advances, even if the first node is the last to learn.
func TestAwaitDiscovery(t *testing.T) {
	const nodes = 10
	for _, reached := range []int{nodes, nodes - 1} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := awaitDiscovery(t.Context(), nodes, func(node int) int {
				known := min(int(time.Since(began)/(30*time.Second)), reached)
				if node == 0 && known < nodes {
					return 1
				}
				return known
			})
			if took := time.Since(began); (err == nil) != (reached == nodes) || took < 5*time.Minute {
				t.Errorf("with %d of %d members found, awaitDiscovery = %v after %v", reached, nodes, err, took)
			}
		})
	}
}

func TestMeasureRealCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := (options{real: 8, duration: time.Hour}).measureReal(ctx, sketchDigest); err == nil {
		t.Error("measureReal with a canceled context succeeded, want an error")
	}
}

// In a small cluster, each writer sends more than its link's window, so receipts must reach it.
func TestPairDeliversReceipts(t *testing.T) {
	t.Parallel()
	p, err := newPair(t.Context(), 3, sketchDigest)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2000 {
		if err := p.writeToSecond(p.others[0]); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
}

// A slowNode takes two seconds and 100 bytes for each write, and loses the value.
type slowNode struct {
	cluster.Node
	keys int
}

func (n *slowNode) Put(context.Context, string, []byte) error {
	time.Sleep(2 * time.Second)
	n.keys++
	return nil
}

func (n *slowNode) Get(string) ([]byte, bool) { return make([]byte, 100), true }
func (n *slowNode) Len() int                  { return n.keys }
func (n *slowNode) Traffic() cluster.Traffic  { return cluster.Traffic{Wire: uint64(100 * n.keys)} }

func TestFallingBehindDoesNotLowerCosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := measureLoad(t.Context(), cluster.Nodes{new(slowNode)}, 1, 3*time.Second)
		if err != nil || r.Bytes != 100 || r.Overrun != 3 {
			t.Errorf("measureLoad() = %+v, %v; want 100 bytes/s and an overrun of 3 s", r, err)
		}
	})
}

// Shared memory would make a simulated node look smaller than it is.
func TestSimulatedNodesShareNoNames(t *testing.T) {
	m, err := newMesh(t.Context(), meshConfig{nodes: 3, writers: 1, digest: sketchDigest})
	if err != nil {
		t.Fatal(err)
	}
	a, b := m.nodes[1].RetainedAfter(clock.Dot{}, 1)[0], m.nodes[2].RetainedAfter(clock.Dot{}, 1)[0]
	if unsafe.StringData(a.Replica.Node) == unsafe.StringData(b.Replica.Node) {
		t.Error("two nodes share the memory of a name")
	}
}

func TestVerify(t *testing.T) {
	if verify(cluster.Nodes{&slowNode{keys: 1}}) == nil {
		t.Error("verify accepted a wrong value")
	}
}

func TestPushPullNote(t *testing.T) {
	for nodes, seconds := range map[int]int{2: 30, 32: 30, 33: 60, 64: 60, 65: 90, 500: 150} {
		period := time.Duration(seconds) * time.Second
		for rest, want := range map[time.Duration]bool{3 * time.Second: true, period: false} {
			title := options{real: nodes, duration: rest}.realLoadTable().Title
			if strings.Contains(title, fmt.Sprint("-rest ", period)) != want {
				t.Errorf("%d nodes, -rest %v: want advice %t, got:\n%s", nodes, rest, want, title)
			}
		}
	}
}

func TestRecoveryNeedsWrite(t *testing.T) {
	f := make(fleet, 2)
	defer f.close()
	start := func() error { return f.restart(t.Context(), 0) }
	r, err := f.measureRecovery(t.Context(), start, &footprint{1e6, 1e6})
	if err != nil || f[1].probes.Len() != 1 {
		t.Fatalf("measureRecovery() = %+v, %v; want a write on the second node", r, err)
	}
	if f.isComplete("unwritten") {
		t.Error("the cluster is complete without showing the write")
	}
}

// fullBallast is ballastSize before TestMain reduces it.
var fullBallast = ballastSize

// BenchmarkEqualExchange compares the CPU time of an exchange with nothing new in clusters of 100
// and 10,000 nodes, with cold caches. It alternates between them, because a machine's speed varies
// by more than they differ.
func BenchmarkEqualExchange(b *testing.B) {
	defer func(size int) { ballastSize = size }(ballastSize)
	ballastSize = fullBallast
	var pairs [2]*pair
	for i, nodes := range []int{100, 10_000} {
		var err error
		if pairs[i], err = newPair(b.Context(), nodes, sketchDigest); err != nil {
			b.Fatal(err)
		}
	}
	var times [2][]float64
	for b.Loop() {
		for i, p := range pairs {
			pairs[0].evictCaches()
			begin := cluster.CPUSeconds()
			if err := p.round(p.first, p.second, new(exchangeResult)); err != nil {
				b.Fatal(err)
			}
			times[i] = append(times[i], cluster.CPUSeconds()-begin)
		}
	}
	small, large := report.Quantile(times[0], .5), report.Quantile(times[1], .5)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1e6*small, "µs/100-nodes")
	b.ReportMetric(1e6*large, "µs/10000-nodes")
	b.ReportMetric(large/small, "ratio")
}
