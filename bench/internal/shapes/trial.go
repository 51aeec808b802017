package shapes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// A path is a way in which data reaches a node.
type path string

const (
	writePath   path = "write"
	joinPath    path = "join"
	streamPath  path = "stream"
	resyncPath  path = "resync"
	backupPath  path = "backup"
	restartPath path = "restart"
)

var paths = []path{writePath, joinPath, streamPath, resyncPath, backupPath, restartPath}

// A cost is the CPU time of one path, and the amount of data that it moved.
type cost struct {
	Seconds report.Number
	Items   float64
}

// costs holds the cost of each path that was measured.
type costs map[path]cost

const (
	// resyncStep is the number of records for each one that a resync must find deleted.
	resyncStep = 10
	// quickReports is the report interval before a resync, so that tombstones are collected soon.
	quickReports = 20 * time.Millisecond
	// timeout limits the waits that poll a node.
	timeout = time.Minute
)

// A trialConfig describes one measurement of all paths for one shape.
type trialConfig struct {
	Shape    string
	Items    int
	Dir      string // an empty directory for a store
	Profiles string // the directory for CPU profiles, or empty for none
}

// A trial is a measurement in progress.
type trial struct {
	config  trialConfig
	shape   shape
	records []record // to be written
	costs   costs
}

// runTrial measures a shape. Nothing else may run in the process.
func runTrial(ctx context.Context, cfg trialConfig) (costs, error) {
	// With more threads, CPU time would include that of threads that look for work, and of garbage
	// collection on idle cores. Both depend on how long a path waits, and not on how much it does.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	s, err := findShape(cfg.Shape)
	if err != nil {
		return nil, err
	}
	count := cfg.Items * itemSize / (s.layout.key + s.layout.value) / s.shrink
	t := &trial{config: cfg, shape: s, records: s.layout.records(0, count), costs: costs{}}

	if err := t.replicate(ctx); err != nil {
		return nil, err
	}
	if s.has(resyncPath) {
		if err := t.resync(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", resyncPath, err)
		}
	}
	return t.costs, nil
}

// measure records the CPU time of f as the cost of a path, for all of the trial's records.
func (t *trial) measure(p path, f func() error) error {
	// No path pays for the garbage of an earlier one, or saves page faults by reusing its memory.
	debug.FreeOSMemory()

	profile := ""
	if t.config.Profiles != "" {
		profile = filepath.Join(t.config.Profiles, fmt.Sprintf("%s.%s.pprof", t.shape.name, p))
	}
	stopProfile, err := cli.StartProfile(profile)
	if err != nil {
		return err
	}

	before := cluster.CPUSeconds()
	err = f()
	seconds := cluster.CPUSeconds() - before

	items := float64(len(t.records)*len(t.records[0].text)) / itemSize
	t.costs[p] = cost{report.Number(seconds), items}
	return errors.Join(err, stopProfile())
}

// replicate measures all paths but the resync. Its nodes have the default timers.
func (t *trial) replicate(ctx context.Context) (err error) {
	writer, err := start(ctx, t.shape, gossip.Config{Name: "writer"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, writer.close()) }()
	peer, err := start(ctx, t.shape, t.peerConfig(writer.seeds()))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, peer.close()) }()

	want, err := t.write(ctx, writer, peer)
	if err != nil {
		return fmt.Errorf("%s: %w", writePath, err)
	}

	// Each of these functions returns the node that has received the data, if it has started one.
	for _, step := range []struct {
		path    path
		receive func() (*node, error)
	}{
		{joinPath, func() (*node, error) { return t.join(ctx, writer, peer) }},
		{streamPath, func() (*node, error) { return t.stream(ctx, peer) }},
		{backupPath, func() (*node, error) { return t.backup(ctx, writer) }},
		{restartPath, func() (*node, error) { return t.restart(ctx, writer, peer) }},
	} {
		if !t.shape.has(step.path) {
			continue
		}
		receiver, err := step.receive()
		if err == nil {
			err = receiver.data.check(want)
		}
		if err := errors.Join(err, receiver.close()); err != nil {
			return fmt.Errorf("%s: %w", step.path, err)
		}
	}
	return nil
}

// peerConfig returns the configuration of the live peer, which is also the node that restarts.
func (t *trial) peerConfig(seeds []string) gossip.Config {
	return gossip.Config{Name: "peer", Join: seeds, Dir: t.config.Dir, Sync: gossip.SyncNever}
}

// write writes the data while a peer stores it, and returns the records that remain.
func (t *trial) write(ctx context.Context, writer, peer *node) (want []record, err error) {
	if err := peer.Synced(ctx); err != nil {
		return nil, err
	}

	var writes int
	err = t.measure(writePath, func() (err error) {
		if want, writes, err = t.shape.history(ctx, t.shape, writer, t.records); err != nil {
			return err
		}
		return peer.Await(ctx, writer.Token())
	})
	if err != nil {
		return nil, err
	}

	if !t.shape.has(writePath) {
		// Other nodes wrote the data, so the writer's token does not cover it.
		delete(t.costs, writePath)
		return want, cluster.Await(ctx, timeout, func() bool { return peer.data.check(want) == nil })
	}

	writesPerRecord := float64(writes) / float64(len(t.records))
	c := t.costs[writePath]
	c.Items *= writesPerRecord
	t.costs[writePath] = c
	return want, peer.data.check(want)
}

// join starts a node with both members as its seeds. Otherwise the new node would keep retrying
// until the other one had heard of it, and that wait would add CPU time.
func (t *trial) join(ctx context.Context, writer, peer *node) (n *node, err error) {
	cfg := gossip.Config{Name: "joiner", Join: append(writer.seeds(), peer.seeds()...)}
	err = t.measure(joinPath, func() (err error) {
		if n, err = start(ctx, t.shape, cfg); err != nil {
			return err
		}
		return n.Synced(ctx)
	})
	return n, err
}

// stream takes the data from the peer. Unlike the writer, the peer cannot sign the data again in
// large batches, and must pass on the signatures that it has received.
func (t *trial) stream(ctx context.Context, peer *node) (*node, error) {
	n, err := start(ctx, t.shape, gossip.Config{Name: "client"})
	if err != nil {
		return nil, err
	}
	return n, t.measure(streamPath, func() error {
		return stream(ctx, peer, n, gossip.SyncConfig{}, gossip.SyncConfig{})
	})
}

// backup passes the backup through a pipe, so that no buffer or file adds to the cost.
func (t *trial) backup(ctx context.Context, writer *node) (n *node, err error) {
	err = t.measure(backupPath, func() (err error) {
		r, w := io.Pipe()
		written := make(chan error)
		go func() {
			err := writer.Backup(ctx, w)
			w.CloseWithError(err)
			written <- err
		}()

		n, err = openBackup(ctx, t.shape, r)
		r.CloseWithError(err)
		return errors.Join(err, <-written)
	})
	return n, err
}

// restart closes the writer too, so that the peer's data can only come from its store.
func (t *trial) restart(ctx context.Context, writer, peer *node) (n *node, err error) {
	if err := errors.Join(peer.close(), writer.close()); err != nil {
		return nil, err
	}
	err = t.measure(restartPath, func() (err error) {
		n, err = start(ctx, t.shape, t.peerConfig(nil))
		return err
	})
	return n, err
}

// resync measures the return of a node that has missed deletes, whose tombstones are gone. That
// node only receives, over a stream, so collection does not wait for it.
func (t *trial) resync(ctx context.Context) (err error) {
	writer, err := start(ctx, t.shape, gossip.Config{Name: "writer", ReportInterval: quickReports})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, writer.close()) }()
	absent, err := start(ctx, t.shape, gossip.Config{Name: "absent"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, absent.close()) }()
	sync := func() error {
		return stream(ctx, writer, absent, gossip.SyncConfig{}, gossip.SyncConfig{ReadOnly: true})
	}

	want, _, err := t.shape.history(ctx, t.shape, writer, t.records)
	if err != nil {
		return err
	}
	if err := sync(); err != nil {
		return err
	}
	if want, err = writer.data.thin(ctx, want, resyncStep); err != nil {
		return err
	}
	if err := cluster.Await(ctx, timeout, func() bool { return writer.Status().Oldest.IsZero() }); err != nil {
		return fmt.Errorf("waiting for collection: %w", err)
	}

	if err := t.measure(resyncPath, sync); err != nil {
		return err
	}
	if absent.Status().Stats.Dead == 0 {
		return errors.New("the node has caught up without a resync")
	}
	return absent.data.check(want)
}
