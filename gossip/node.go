package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/proof"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Errors returned by a node and by writes to its models. Test for them with [errors.Is]. See
// gossip/docs/errors.md.
var (
	// ErrClosed means that the node is closed or is leaving the cluster. If the node stopped by
	// itself, the error wraps both ErrClosed and the cause. Models can still be read.
	ErrClosed = errors.New("gossip: node is closed")

	// ErrNameTaken means that another live node has the same name. [Start] and [Node.Sync] return
	// it, and [Node.Err] wraps it if the conflict is discovered while the node runs.
	ErrNameTaken = errors.New("gossip: another live node has this name")

	// ErrTooLarge is returned by a write that exceeds [Config.MaxUpdate].
	ErrTooLarge = engine.ErrTooLarge

	// ErrThrottled means that flow control is limiting writes; see [Config.Flow]. A non-blocking
	// write, such as TrySet, returns it immediately. A blocking write returns it together with the
	// context's error if the context ends while the write is waiting.
	ErrThrottled = errors.New("gossip: writes are throttled")

	// ErrAttached is returned by [Node.Attach] if the space already has a model.
	ErrAttached = engine.ErrAttached

	// ErrNotAttached is returned by [Node.Detach] if the space has no model.
	ErrNotAttached = engine.ErrNotAttached

	// ErrModelType is returned by [Node.Attach] if the space previously had a different type of
	// model, or has a different type on another node.
	ErrModelType = engine.ErrModelType

	// ErrQuota is returned by a write that would exceed the limits in the space's [SpaceConfig].
	ErrQuota = engine.ErrQuota

	// ErrNoRight is returned by a write if [Config.MayWrite] does not permit this node to write to
	// the space.
	ErrNoRight = engine.ErrNoRight

	// ErrClock means that a write was rejected because the node's clock is far ahead of most other
	// clocks. Only earlier releases return it; a current node corrects its timestamps instead.
	ErrClock = engine.ErrClock

	// ErrJoining is returned by a non-blocking write, such as TrySet, on a node that has just found
	// other nodes and is waiting for one of them to admit it as a member.
	ErrJoining = engine.ErrJoining

	// ErrUnknownNode is returned by [Node.Retire] if no node with that name is known.
	ErrUnknownNode = engine.ErrUnknownNode

	// ErrAlive is returned by [Node.Retire] if the named node has not failed or left.
	ErrAlive = engine.ErrAlive

	// ErrNotHandedOver is wrapped by the error from [Node.Leave] if the handoff failed, so that
	// keys held only by this node may be lost.
	ErrNotHandedOver = errors.New("gossip: could hand over to nobody")
)

// A Node is a running member of a cluster. It holds a full copy of the replicated state, which
// programs read and write through the models that they attach to it. Create one with [Start].
//
// All methods are safe for concurrent use.
type Node struct {
	cfg       Config
	began     time.Time       // by this machine's clock
	lines     *logqueue.Queue // what is logged
	log       *slog.Logger    // into lines
	transport transport.Transport
	linker    transport.Linker // the same; nil: no live updates
	codec     *wire.Codec
	author    *proof.Author // proves what the node writes; nil without Config.Sign
	refusals  refusals
	reloads   reloads
	counters  counters
	metrics   *collector   // nil without Config.Metrics
	throttle  *throttle    // nil without flow control
	store     *persistence // nil without Config.Dir
	recorder  *persistence // makes backups without Config.Dir

	// order is held from a call that changes the engine until its output is dealt
	// with: messages leave in the order in which they were made, while readers wait
	// for mu only. It is taken before mu.
	order    sync.Mutex
	watches  watches      // its loops are guarded by order
	trouble  trouble      // that was logged; guarded by order
	clock    clockTrouble // guarded by order
	progress progress
	tenders  tenders
	streams  streams
	notes    *notes
	news     news

	mu        *lock // guards the engine, the models, and what follows
	engine    *engine.Engine
	spaces    map[string]*host // attached
	standings standings
	armed     time.Time     // when the timer loop will wake up; zero: it is up
	conflicts uint64        // of model types that were logged
	joining   chan struct{} // closed when local writes are taken; nil: they are
	leaving   bool          // no more writes
	syncing   syncing       // what a new node waits for
	waits     waits         // calls of Confirm and Await
	closed    error         // no more calls of the engine, and why

	described described
	encoded   encoded

	wake   chan struct{} // capacity 1: the timer loop must look at engine.Next again
	fresh  chan struct{} // capacity 1: there is something to feed links with
	unseen atomic.Int64  // how often there was something more while fresh was full
	done   chan struct{} // closed when the node is
	loops  sync.WaitGroup

	stopped chan struct{} // closed when the transport is, too

	patience context.Context // done once Close was called: a Leave under way must not wait
	hurry    context.CancelFunc
}

// A Member describes a node of the cluster, as seen by the local node.
type Member struct {
	transport.Member

	// Metadata is the value that the member set with [Config.Metadata] or [Node.SetMetadata]. It is
	// nil if the member has none, if it has not arrived yet, or if the member has failed or left.
	// The caller may keep and modify the slice.
	Metadata []byte
}

// CatchUp describes the progress of a catch-up, in which a node that is far behind fetches updates
// in bulk from one peer. From is the peer's name, Want is the number of versions that the node was
// missing, and Have is the number received so far. Both counts include versions that have been
// overwritten. The zero value means that no catch-up is in progress.
type CatchUp = engine.CatchUp

// Status is a snapshot of a node's replication state. It can be encoded as JSON, with the field
// names as keys. See gossip/docs/monitoring.md.
type Status struct {
	// Self is the node's replica ID: its name and its current incarnation.
	Self clock.Replica

	// Addr is the address at which other nodes reach this node.
	Addr string

	// Clean reports whether the models reflect exactly the updates that Vector covers. A node is
	// dirty (not clean) while, for example, it has skipped an overwritten update and has not yet
	// received the update that replaced it.
	Clean bool

	// Vector is the node's version vector: the latest version it knows from each replica.
	Vector clock.Vector

	// Pending is the number of versions that this node was missing when it last compared with its
	// peers. It excludes versions that are arriving as live updates.
	Pending uint64

	// CatchUp is the progress of the current catch-up, or zero if there is none.
	CatchUp CatchUp

	// Peers is the number of other members that are alive or suspect.
	Peers int

	// FailedSeeds lists the seeds that the latest attempt to join tried, and why each one failed.
	// It is empty if the node has found other members or [Config.Join] is empty.
	FailedSeeds []transport.SeedFailure

	// Links is the number of open connections that carry live updates.
	Links int

	// Rates holds this node's flow control rates, in updates per second. Rates.Maximum is infinite
	// while no limit applies.
	Rates flowcontrol.Rates

	// Spaces describes each known space, attached or not, except the node's internal ones.
	Spaces []engine.SpaceStatus

	// Stats holds the protocol counters, which start at zero when the node starts.
	Stats engine.Stats

	// Stable is the time up to which all members are known to have every update. It is zero if that
	// time is unknown or nothing is waiting to be collected.
	Stable time.Time

	// Oldest is the time of the oldest tombstone or expired update that is waiting to be collected,
	// or zero if there is none.
	Oldest time.Time

	// Waiting lists human-readable reasons why tombstones have not been collected yet.
	Waiting []string

	// WaitingFor lists the nodes that collection is waiting for, sorted by name. It can include
	// dead nodes that are no longer members, and this node while it is not clean. Healthy members
	// appear briefly, until their next report arrives.
	WaitingFor []string

	// Retired is the number of node names that have a retired incarnation, because the node left,
	// restarted, or was retired with [Node.Retire].
	Retired int

	// ClockAhead is how far this node's clock is ahead of the cluster's time. It is negative if the
	// clock is behind, and zero if the difference is at most one second. If the members' clocks are
	// evenly split, it is the offset from the clocks that disagree with this one.
	ClockAhead time.Duration

	// Synced reports whether the node has received the data that its peers had when it started. See
	// [Node.Synced].
	Synced bool

	// Store describes the on-disk store. It is zero if [Config.Dir] is not set.
	Store StoreStatus

	// FailedReloads lists the sources of configuration whose latest reload failed, sorted by name.
	// See [Config.Reload].
	FailedReloads []ReloadFailure
}

// Start starts a node. It returns once the node has loaded the state in [Config.Dir], is listening,
// and has made one attempt to join the cluster. If no seed answers, the node runs alone and keeps
// trying in the background. Call [Node.Synced] to wait for the cluster's data, and [Node.Leave] or
// [Node.Close] to stop the node.
//
// The context limits only the startup, not the lifetime of the node.
//
// Start returns an error if cfg is invalid, if the node cannot listen or register its metrics, or
// if another live node has the same name ([ErrNameTaken]). With Config.Dir it can also return
// [ErrLocked], [ErrOwner], [ErrDamaged], [ErrNewer], or a file system error.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	lines := logqueue.New(cfg.Logger.With("node", cfg.Name))
	cfg.Logger = lines.Logger() // of the transport, too: nothing calls the handler but lines
	n, err := start(ctx, cfg, lines)
	if err != nil {
		lines.Close()
	}
	return n, err
}

func start(ctx context.Context, cfg Config, lines *logqueue.Queue) (*Node, error) {
	n, err := load(ctx, cfg, lines) // before others see this node
	if cfg.Refill && errors.Is(err, ErrDamaged) {
		if err = setAside(cfg, err); err == nil {
			n, err = load(ctx, cfg, lines)
		}
	}
	if err != nil {
		return nil, err
	}
	n.syncing.lost = n.store != nil && disk.IsBare(n.store.disk.Dir())
	t := cfg.Transport
	if t == nil {
		t, err = listen(ctx, cfg)
	}
	if err == nil {
		err = run(n, t)
	}
	if err != nil { // it matters more than those of closing
		if t != nil && cfg.Transport == nil {
			_ = t.Close(canceled())
		}
		_ = n.store.close()
		return nil, err
	}
	return n, nil
}

// run makes a new node work, on a transport that is its own from then on.
func run(n *Node, t transport.Transport) error {
	if err := n.use(t); err != nil {
		return err
	}
	n.loops.Go(n.receive)
	n.loops.Go(n.rounds)
	n.loops.Go(n.membership)
	n.loops.Go(n.tend)
	n.loops.Go(n.watchCollection)
	for _, s := range n.reloads {
		n.loops.Go(func() { s.run(n.log, n.done) })
	}
	if n.linker != nil {
		n.loops.Go(n.feed)
	}
	if n.store != nil {
		n.loops.Go(n.store.sendStored)
	}
	if n.syncing.lost {
		n.loops.Go(n.store.refilled)
	}
	return nil
}

// newNode returns a node at rest, which use makes complete.
func newNode(cfg Config, lines *logqueue.Queue) (*Node, error) {
	now := time.Now()
	seed := cfg.Seed
	if seed == 0 {
		seed = rand.Int63()
	}
	author, err := authorOf(cfg)
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, lines: lines, log: cfg.Logger, began: now,
		codec: wire.New(cfg.Cluster), author: author, mu: newLock(),
		spaces:    map[string]*host{},
		throttle:  newThrottle(cfg),
		standings: standings{of: map[string]model.Standing{}, known: now.Add(cfg.RemoveAfter)},
		tenders:   tenders{spaces: map[string]model.Tender{}, wake: make(chan struct{}, 1)},
		wake:      make(chan struct{}, 1), fresh: make(chan struct{}, 1), done: make(chan struct{}), stopped: make(chan struct{}),
	}
	if author != nil {
		n.codec = n.codec.With(author)
	}
	for name, reload := range cfg.Reload {
		n.reloads.add(name, reload)
	}
	n.reloads.addTLS(cfg.TLS, n.log)
	n.recorder = &persistence{node: n}
	n.notes = newNotes(n)
	n.patience, n.hurry = context.WithCancel(context.Background())
	n.engine, err = engine.New(now, engine.Config{
		Self:    clock.Replica{Node: cfg.Name, Epoch: uint64(max(now.UnixMilli(), 1))},
		Cluster: cfg.Cluster, Codec: n.codec, Rand: rand.New(rand.NewSource(seed)),
		Interval: cfg.Interval, MinInterval: cfg.MinInterval, MaxInterval: cfg.MaxInterval,
		Budget: cfg.Budget, Window: cfg.Window, Order: cfg.Order, Flow: n.throttle.flow(), MaxDatagram: cfg.MaxDatagram, MaxUpdate: cfg.MaxUpdate,
		Collect: true, RemoveAfter: cfg.RemoveAfter, ReportInterval: cfg.ReportInterval, JoinTimeout: admissionTimeout,
		Persist: cfg.Dir != "", Silent: cfg.passing, Sketches: cfg.sketches(),
		Proofs: cfg.Sign != nil || cfg.Verify != nil, Rights: rightsOf(cfg),
	})
	if err != nil {
		return nil, fmt.Errorf("gossip: start: %w", err)
	}
	return n, nil
}

// use makes t the transport of a new node, which begins to join whom it finds there.
func (n *Node) use(t transport.Transport) error {
	now := time.Now()
	n.transport = t
	if !n.cfg.RoundsOnly {
		n.linker, _ = t.(transport.Linker)
	}
	joining := n.hasPeers()
	if joining {
		n.joining = make(chan struct{})
		n.engine.Join(now)
	}
	n.engine.SetStarting(true)
	n.syncing.done, n.syncing.alone = make(chan struct{}), now
	if joining || len(n.cfg.Join) > 0 || n.engine.MissesMembers(now) {
		n.syncing.alone = now.Add(n.cfg.JoinTimeout)
	}
	n.sync(now)
	if err := n.describe(); err != nil {
		return err
	}
	return n.register()
}

// Status returns the node's current status, or its last status if the node is closed.
func (n *Node) Status() Status {
	var s Status
	n.status(&s, func() { s.Vector = n.engine.Vector() })
	return s
}

// status fills in a Status but for its Vector, and calls a function while the engine does
// not change.
func (n *Node) status(s *Status, also func()) {
	members := n.members()
	for _, m := range members {
		switch {
		case m.Self:
			s.Addr = m.Addr
		case m.State == transport.Alive || m.State == transport.Suspect:
			s.Peers++
		}
	}
	if t, ok := n.transport.(transport.Seeker); ok {
		s.FailedSeeds = t.FailedSeeds()
	}
	s.Store = n.store.status()
	s.FailedReloads = n.reloads.failures()
	defer n.mu.RUnlock(n.mu.RLock())
	s.Self = n.engine.Self()
	s.Clean = n.engine.Clean()
	also()
	s.Pending = n.engine.Pending()
	s.Links = n.engine.Links()
	s.CatchUp = n.engine.CatchUp(time.Now())
	s.Rates = n.throttle.rates(time.Now())
	s.Spaces = slices.DeleteFunc(n.engine.Spaces(), func(s engine.SpaceStatus) bool { return s.Space == metadataSpace })
	s.Stats = n.engine.Stats()
	s.Retired = len(n.engine.Retired())
	stable, waiting := n.engine.Stable()
	if s.Waiting = waiting; stable > 0 {
		s.Stable = stable.Time()
	}
	s.WaitingFor = n.engine.Awaited()
	if oldest := n.engine.OldestDead(); oldest > 0 {
		s.Oldest = oldest.Time()
	}
	s.Synced = n.syncing.over
	s.ClockAhead, _ = n.engine.ClockAhead()
}

// Retire declares that a failed node is permanently gone. The node no longer counts toward the
// majority that tombstone collection needs, and collection stops waiting for it and for its missing
// updates. The other nodes learn of the retirement through gossip.
//
// Retire is rarely needed, because a majority stops counting a failed node automatically. Call it
// when too few nodes remain to form a majority, or to let the cluster prune the version vector
// entry of a name that will not be used again.
//
// Retire does not remove writes that some node still holds; see gossip/docs/guarantees.md for the
// limits. If this node is not part of a majority, all existing replicas stay in the version vector
// permanently, because unreachable nodes may hold more of their writes. If the retired node turns
// out to be running, it continues as a new incarnation and keeps its writes.
//
// Retire returns [ErrAlive] if the named node is alive, [ErrUnknownNode] if the name is unknown,
// [ErrClosed], or the context's error.
func (n *Node) Retire(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return n.do(func(now time.Time) (engine.Output, error) {
		if name == n.cfg.Name {
			return engine.Output{}, fmt.Errorf("%w: %q is this node; call Leave to remove it from the cluster", ErrAlive, name)
		}
		return engine.Output{}, n.engine.Retire(now, name)
	})
}

// Done returns a channel that is closed when the node stops, whether because of [Node.Close],
// [Node.Leave], or a fatal error. [Node.Err] then reports the reason.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns nil until the node stops. After [Node.Close] or [Node.Leave] it returns [ErrClosed].
// If the node stopped by itself, the error wraps ErrClosed and the cause, which is either
// [ErrNameTaken] or the transport's error.
func (n *Node) Err() error {
	defer n.mu.RUnlock(n.mu.RLock())
	return n.closed
}

// canceled returns a context that is done.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
