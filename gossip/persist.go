package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Errors related to [Config.Dir] and backups. See gossip/docs/persistence.md.
var (
	// ErrStore is returned by a write, together with the cause, while the node cannot write to its
	// disk. The write has no effect.
	ErrStore = errors.New("gossip: the store fails")

	// ErrNotDurable means that a write took effect and is replicating, but that this node could
	// lose it in a crash: the disk failed, or the write's context ended, before it was stored. The
	// error also wraps the cause.
	ErrNotDurable = disk.ErrNotDurable

	// ErrDamaged is returned by [Start] if a file in Config.Dir is corrupt, in which case the error
	// names the file and the position, or if the files are intact but together do not match the
	// state that the node had. [Config.Refill] lets the node start anyway. [Restore], [OpenBackup],
	// and [Node.Sync] return it for a damaged or incomplete backup.
	ErrDamaged = store.ErrDamaged

	// ErrNewer is returned by [Start] if Config.Dir holds data from a newer release that this
	// release cannot read. The error names the newer release.
	ErrNewer = store.ErrNewer

	// ErrLocked is returned by [Start] if another process is using Config.Dir. The error names that
	// process.
	ErrLocked = disk.ErrLocked

	// ErrExists is returned by [Restore] if Config.Dir already holds a state.
	ErrExists = store.ErrExists

	// ErrOwner is returned by [Start] if Config.Dir belongs to another node or cluster.
	ErrOwner = engine.ErrOwner
)

// Sync is the durability mode of a node with [Config.Dir]: [SyncAlways], [SyncInterval], or
// [SyncNever]. It is unrelated to [Node.Sync].
type Sync = disk.Sync

const (
	// SyncAlways makes a write return once it is durable on disk. Concurrent writes share one disk
	// sync. This is the default.
	SyncAlways = disk.SyncAlways

	// SyncInterval makes a write return immediately, and syncs the disk once per second. The node
	// can lose the last second of writes if the machine fails, or the last few milliseconds if only
	// the process does.
	SyncInterval = disk.SyncInterval

	// SyncNever makes a write return immediately, and leaves syncing to the operating system. The
	// node can lose all unsynced writes if the machine fails, or the last few milliseconds if only
	// the process does.
	SyncNever = disk.SyncNever
)

// StoreStatus describes a node's on-disk store. It is zero for a node without [Config.Dir].
type StoreStatus struct {
	// Dir is the value of Config.Dir.
	Dir string

	// Failure is the disk error that currently keeps changes from being stored and causes local
	// writes to be rejected. It is empty while the store is healthy.
	Failure string

	// Bytes is the number of bytes appended to the log since the node started.
	Bytes uint64

	// Commits is the number of disk writes that appended those bytes.
	Commits uint64

	// Snapshots is the number of snapshots written since the node started.
	Snapshots uint64
}

var (
	descFailing   = desc("store_failing", "1 while changes cannot be written to disk and local writes are rejected, otherwise 0.")
	descLogged    = desc("store_bytes_total", "Bytes of changes appended to the store's log.")
	descCommits   = desc("store_commits_total", "Disk writes to the store's log. One write can hold many changes.")
	descSnapshots = desc("store_snapshots_total", "Snapshots of the full state written to disk.")
)

// collectStore reports on the store. Without one there is nothing to report.
func collectStore(count func(*prometheus.Desc, uint64, ...string), gauge func(*prometheus.Desc, float64, ...string), s StoreStatus) {
	if s.Dir == "" {
		return
	}
	gauge(descFailing, oneIf(s.Failure != ""))
	count(descLogged, s.Bytes)
	count(descCommits, s.Commits)
	count(descSnapshots, s.Snapshots)
}

// persistence keeps the state of a node in Config.Dir.
type persistence struct {
	node *Node
	disk *disk.Store // nil: there are only backups

	// Guarded by Node.order.
	encoder record.Encoder
	buffer  []byte
	backups []*backup // under way: each gets what changes
	scan    uint64    // of the latest snapshot; see record.Check

	later chan laterSend // messages that wait until something is stored

	closing sync.Once
	closed  error // what closing the disk returned
}

const (
	scanned  = 1024      // updates that a snapshot reads at a time, while writers wait
	partSize = 256 << 10 // bytes of keys and values in a part of a snapshot, unless one update has more
)

// load returns a node at rest, with what Config.Dir has, if there is one.
func load(ctx context.Context, cfg Config, lines *logqueue.Queue) (*Node, error) {
	n, err := newNode(cfg, lines)
	if err == nil && cfg.Dir != "" {
		n.store, err = openStore(ctx, n)
	}
	if err != nil {
		return nil, err
	}
	return n, nil
}

// setAside keeps a damaged store where the next one does not find it.
func setAside(cfg Config, damage error) error {
	to, err := disk.SetAside(cfg.Dir)
	if err != nil {
		return fmt.Errorf("gossip: Config.Refill: cannot move the damaged files aside: %w; the damage is: %w", err, damage)
	}
	cfg.Logger.Error("the store is damaged: moved its files aside, and will fetch the state from other nodes", "kept", to, "error", damage)
	return nil
}

// refilled notes on the disk when the node has from others what its files lacked. If the node ends earlier,
// it waits for others again when it starts.
func (p *persistence) refilled() {
	n := p.node
	select {
	case <-n.syncing.done:
	case <-n.done:
		select {
		case <-n.syncing.done:
		default:
			return
		}
	}
	if err := disk.Refilled(p.disk.Dir()); err != nil {
		n.log.Warn("cannot record that the refill is complete: the next start will wait for other nodes again", "error", err)
	}
}

// openStore loads what Config.Dir has into the engine, which knows nothing yet.
func openStore(ctx context.Context, n *Node) (*persistence, error) {
	p := &persistence{node: n, later: make(chan laterSend, 1024)}
	begin := time.Now()
	n.mu.Lock() // a snapshot that is due immediately must wait until the engine is restored
	var err error
	p.disk, err = disk.Open(n.cfg.Dir, disk.Config{
		State: p.snapshot, Sync: n.cfg.Sync, Logger: n.log, Files: store.Config{Release: release()}, Through: n.cfg.through,
	}, p.loader(ctx))
	if err != nil {
		n.mu.Unlock()
		if err = fmt.Errorf("gossip: Config.Dir: %w", err); errors.Is(err, ErrDamaged) && !n.cfg.Refill {
			err = fmt.Errorf("%w; set Config.Refill to move the damaged files aside and fetch the state from other nodes", err)
		}
		return nil, err
	}
	n.engine.Restored(time.Now())
	changes := n.engine.Changes()
	n.mu.Unlock()
	// Compact before appending anything, so that a crash loop does not grow the directory. The
	// snapshot already includes the changes, and applying them again is harmless.
	if err := p.disk.Compact(ctx); err != nil {
		_ = p.disk.Close() // nothing was appended
		return nil, fmt.Errorf("gossip: Config.Dir: %w", err)
	}
	n.order.Lock()
	at := p.append(changes)
	n.order.Unlock()
	// Nobody is to hear of this life before it is known here that there was one. If the disk
	// fails, the node goes on without that, as it does later.
	_ = p.disk.Wait(ctx, at)
	updates := 0
	for _, s := range n.engine.Spaces() {
		updates += s.Updates
	}
	n.log.Info("store opened", "dir", n.cfg.Dir, "updates", updates, "took", time.Since(begin))
	return p, nil
}

// release returns the version of this module in the program, for who finds its files later.
func release() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, m := range append(info.Deps, &info.Main) {
		if m.Path == "github.com/insecure-scuttlebutt/scuttlebutt" {
			return m.Version
		}
	}
	return ""
}

// loader returns what decodes records, and gives them to the engine.
func (p *persistence) loader(ctx context.Context) func(records []byte) (apply func() error) {
	n, updates := p.node, 0
	logged := time.Now()
	return func(records []byte) func() error {
		var all []*record.Changes
		err := record.Decode(records, func(c *record.Changes) error {
			all = append(all, c)
			return nil
		})
		return func() error {
			if err := errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			for _, c := range all {
				if err := n.engine.Restore(c); err != nil {
					return err
				}
				updates += len(c.Came)
				if c.Check != nil && c.Check.Sum == (engine.Hash{}) {
					p.scan = c.Check.Scan
				}
			}
			if now := time.Now(); now.Sub(logged) > time.Second {
				logged = now
				n.log.Info("loading the store", "dir", n.cfg.Dir, "updates", updates)
			}
			return nil
		}
	}
}

// append stores changes after all earlier ones. Node.order is held.
func (p *persistence) append(c *record.Changes) disk.Position {
	p.buffer = p.encoder.Append(p.buffer[:0], c)
	var at disk.Position
	if p.disk != nil {
		at = p.disk.Append(p.buffer)
	}
	for _, b := range p.backups {
		b.note(p.buffer)
	}
	if cap(p.buffer) > 1<<20 {
		p.buffer = nil // one large write needs no memory for ever
	}
	return at
}

// refusal returns why no writes are taken; nil: they are.
func (p *persistence) refusal() error {
	if p == nil {
		return nil
	}
	switch err := p.disk.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, disk.ErrClosed):
		return ErrClosed
	default:
		return fmt.Errorf("%w: %w", ErrStore, err)
	}
}

// wait returns when a write is as durable as Config.Sync asks for.
func (p *persistence) wait(ctx context.Context, at disk.Position) error {
	if p == nil {
		return nil
	}
	return p.disk.Wait(ctx, at)
}

// laterSend is a message that must not be sent before all records up to a position are stored.
type laterSend struct {
	engine.Envelope
	after disk.Position
}

// sendLater sends a message once all changes so far are stored. If too many messages wait, it drops the
// message: the receiver asks again.
func (p *persistence) sendLater(e engine.Envelope) {
	select {
	case p.later <- laterSend{e, p.disk.Latest()}:
	default:
	}
}

// sendStored sends the messages of sendLater, until the node is closed.
func (p *persistence) sendStored() {
	for {
		select {
		case <-p.node.done:
			return
		case e := <-p.later:
			if p.disk.Wait(p.node.patience, e.after) == nil {
				p.node.send(e.Envelope)
			}
		}
	}
}

// snapshot is state for the node's own store.
func (p *persistence) snapshot(yield func([]byte) bool) {
	if scan := p.state(yield); scan != 0 {
		p.node.order.Lock()
		defer p.node.order.Unlock()
		p.scan = scan
	}
}

// seal stores what all that was stored must come to, after a snapshot with this scan. Node.order is
// held.
func (p *persistence) seal(scan uint64) {
	reader := p.node.mu.RLock()
	sum := p.node.engine.Sum()
	p.node.mu.RUnlock(reader)
	if sum != (engine.Hash{}) { // else there is nothing that could differ
		p.append(&record.Changes{Check: &record.Check{Scan: scan, Sum: sum}})
	}
}

// state yields all that is to be stored, in parts, and returns the name of this scan; 0: it was
// broken off. Changes go on meanwhile. What was seen here has been appended when it returns.
func (p *persistence) state(yield func([]byte) bool) (scan uint64) {
	n := p.node
	defer func() {
		n.order.Lock()
		defer n.order.Unlock()
		if scan != 0 {
			p.seal(scan)
		}
	}()
	var encoder record.Encoder
	reader := n.mu.RLock()
	all := n.engine.Standing()
	n.mu.RUnlock(reader)
	known := make(map[clock.Replica]clock.Version, len(all.Marks))
	for _, m := range all.Marks {
		known[m.Replica] = m.Version
	}
	b := encoder.Append(nil, all)
	if !yield(b) {
		return 0
	}
	for after := (clock.Dot{}); ; {
		reader := n.mu.RLock()
		some := n.engine.RetainedAfter(after, scanned)
		n.mu.RUnlock(reader)
		if len(some) == 0 {
			break
		}
		if some, after = partOf(some, known); len(some) == 0 {
			continue
		}
		b = encoder.Append(b[:0], &record.Changes{Came: some})
		if !yield(b) {
			return 0
		}
	}
	scan = rand.Uint64() | 1
	if !yield(encoder.Append(b[:0], &record.Changes{Check: &record.Check{Scan: scan}})) {
		return 0
	}
	return scan
}

// partOf returns as many updates as fit into a part, and after which dot to go on. It leaves out
// what was not known when the scan began: that has been appended, and may go on without end.
func partOf(some []*model.Update, known map[clock.Replica]clock.Version) (part []*model.Update, after clock.Dot) {
	size := 0
	for i, u := range some {
		if u.Version > known[u.Replica] {
			return some[:i], clock.Dot{Replica: u.Replica, Version: math.MaxUint64}
		}
		if size += len(u.Key) + len(u.Value); i > 0 && size > partSize {
			return some[:i], after
		}
		after = u.Dot
	}
	return some, after
}

func (p *persistence) status() StoreStatus {
	if p == nil {
		return StoreStatus{}
	}
	s := p.disk.Stats()
	status := StoreStatus{Dir: p.node.cfg.Dir, Bytes: s.Bytes, Commits: s.Commits, Snapshots: s.Snapshots}
	if err := p.disk.Err(); err != nil {
		status.Failure = err.Error()
	}
	return status
}

// close makes everything durable and gives the folder free, once.
func (p *persistence) close() error {
	if p == nil {
		return nil
	}
	p.closing.Do(func() {
		p.node.order.Lock()
		p.seal(p.scan)
		p.node.order.Unlock()
		if p.closed = p.disk.Close(); p.closed != nil {
			p.node.lines.Log(slog.LevelError, "store closed with changes that were not written to disk", "error", p.closed)
		}
	})
	return p.closed
}
