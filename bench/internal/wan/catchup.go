package wan

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

const (
	// maxCatchUpRatio is the target for every comparison of two catch-ups.
	maxCatchUpRatio = 1.3
	// ageTime is how long a cluster rests before the new node joins. It is long enough to collect
	// tombstones.
	ageTime = time.Minute
	// tailTime is how long bytes are still counted after the new node has caught up, so that late
	// duplicates are included.
	tailTime = 5 * time.Second
)

// A catchUpCase is a new node that joins a cluster over a path.
type catchUpCase struct {
	name      string // "far" or "thin"
	path      path
	records   int
	valueSize int
	peers     int
}

func (o options) catchUpCases() (list []catchUpCase) {
	add := func(name string, p path, mb float64, peers int, valueSizes ...int) {
		if !o.runs(name) {
			return
		}
		for _, size := range valueSizes {
			list = append(list, catchUpCase{name, p, max(1, int(mb*1e6)/size), size, peers})
		}
	}
	add("far", o.far, o.farMB, 1, 1000, 200_000)
	add("thin", o.thin, o.thinMB, 1, 1000, 10_000, 400_000)
	add("thin", o.thin, o.thinMB, 4, 1000, 10_000, 400_000)
	return list
}

func (c catchUpCase) String() string {
	peers := "1 peer"
	if c.peers > 1 {
		peers = fmt.Sprint(c.peers, " peers")
	}
	return fmt.Sprintf("%s, %s × %d kB from %s", c.name, report.Fixed(c.records, 0), c.valueSize/1000, peers)
}

// A catchUpResult compares plain TCP with joining a fresh cluster, and with joining an aged one,
// which has collected tombstones. The figures of a catch-up that did not finish are missing.
type catchUpResult struct {
	title       string
	Case        string        `json:"case"`
	Path        string        `json:"path"`
	Records     int           `json:"records"`
	ValueSize   int           `json:"value_bytes"`
	Peers       int           `json:"peers"`
	TCPSeconds  report.Number `json:"tcp_seconds"`
	TCPBytes    report.Number `json:"tcp_bytes"`
	Seconds     report.Number `json:"seconds"`
	Bytes       report.Number `json:"bytes"`
	AgedSeconds report.Number `json:"aged_seconds"`
	AgedBytes   report.Number `json:"aged_bytes"`
}

var catchUpTable = report.Table{
	Title: "Time and traffic for a new node to fetch all records, compared with one TCP stream\n" +
		"A path is a round-trip time and a bandwidth. An aged cluster has collected tombstones. A dash means that the fetch timed out.",
	Header:      []string{"path", "records", "peers", "TCP (s)", "fetch (s)", "time ÷ TCP", "bytes ÷ TCP", "aged: fetch (s)", "aged ÷ fresh time", "aged: bytes ÷ TCP"},
	TextColumns: 1,
}

func (r catchUpResult) row() []string {
	return []string{
		r.Path, fmt.Sprintf("%s × %d kB", report.Fixed(r.Records, 0), r.ValueSize/1000), report.Fixed(r.Peers, 0), report.Fixed(r.TCPSeconds, 2),
		report.Fixed(r.Seconds, 2), report.Fixed(r.Seconds/r.TCPSeconds, 2), report.Fixed(r.Bytes/r.TCPBytes, 2),
		report.Fixed(r.AgedSeconds, 2), report.Fixed(r.AgedSeconds/r.Seconds, 2), report.Fixed(r.AgedBytes/r.TCPBytes, 2),
	}
}

func catchUpTargets(results []catchUpResult) (targets []report.Target) {
	for _, r := range results {
		add := func(name string, ratio report.Number) {
			targets = append(targets, report.AtMost(r.title+", "+name, float64(ratio), maxCatchUpRatio, 2, ""))
		}
		add("time ÷ TCP", r.Seconds/r.TCPSeconds)
		if r.Case == "thin" {
			add("bytes ÷ TCP", r.Bytes/r.TCPBytes)
		}
		add("time aged ÷ fresh", r.AgedSeconds/r.Seconds)
	}
	return targets
}

func (c catchUpCase) measure(ctx context.Context, seed int64) (catchUpResult, error) {
	r := catchUpResult{title: c.String(), Case: c.name, Path: c.path.String(), Records: c.records, ValueSize: c.valueSize, Peers: c.peers}
	tcp, err := plainTCP(ctx, seed, c.path, c.records*(keySize+c.valueSize))
	if err != nil {
		return r, err
	}
	r.TCPSeconds, r.TCPBytes = report.Number(tcp.took.Seconds()), report.Number(tcp.bytes)
	limit := time.Minute + 10*tcp.took
	if r.Seconds, r.Bytes, err = c.measureJoin(ctx, seed, false, limit); err != nil {
		return r, err
	}
	r.AgedSeconds, r.AgedBytes, err = c.measureJoin(ctx, seed, true, limit)
	return r, err
}

// measureJoin measures one catch-up. The results are missing if it takes longer than limit.
func (c catchUpCase) measureJoin(ctx context.Context, seed int64, aged bool, limit time.Duration) (seconds, bytes report.Number, err error) {
	t, err := simulate(ctx, seed, func(ctx context.Context, w *world) (transfer, error) {
		if err := c.fill(ctx, w, aged); err != nil {
			return transfer{}, err
		}
		return c.join(ctx, w, limit)
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return report.Missing, report.Missing, nil
	}
	return report.Number(t.took.Seconds()), report.Number(t.bytes), err
}

// fill starts the peers, which take turns writing the records. In an aged cluster, each peer then
// writes and deletes one more key, so the live data is the same.
func (c catchUpCase) fill(ctx context.Context, w *world, aged bool) error {
	peers, err := w.startLocal(ctx, c.peers, c.path)
	if err != nil {
		return err
	}
	for i := range c.records {
		if err := peers[i%c.peers].data.Set(ctx, key(i), value(i, c.valueSize)); err != nil {
			return err
		}
	}
	if aged {
		for i, n := range peers {
			extra := key(c.records + i)
			if err := errors.Join(n.data.Set(ctx, extra, ""), n.data.Delete(ctx, extra)); err != nil {
				return err
			}
		}
	}
	if err := sleep(ctx, ageTime); err != nil {
		return err
	}
	for _, n := range peers {
		if got := n.data.Len(); got != c.records {
			return fmt.Errorf("a peer has %d of %d records after %v", got, c.records, ageTime)
		}
		if got := n.Status().Stats.Collected; aged && got < uint64(c.peers) {
			return fmt.Errorf("a peer has collected %d of %d tombstones after %v", got, c.peers, ageTime)
		}
	}
	return nil
}

// join starts the remote node, and measures until it is synced and has all records.
func (c catchUpCase) join(ctx context.Context, w *world, limit time.Duration) (transfer, error) {
	var bytes atomic.Int64
	w.net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
		if from == remote || to == remote {
			bytes.Add(int64(len(msg)))
		}
	})
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	n, err := w.start(ctx, remote, "")
	if err != nil {
		return transfer{}, err
	}
	if err := n.Synced(limited); err != nil {
		return transfer{}, err
	}
	for n.data.Len() < c.records {
		if err := sleep(limited, time.Millisecond); err != nil {
			return transfer{}, err
		}
	}
	took := time.Since(began)
	if err := sleep(ctx, tailTime); err != nil {
		return transfer{}, err
	}
	return transfer{took, bytes.Load()}, n.verify(c.records, c.valueSize)
}
