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

// Errors that callers tell apart.
var (
	// ErrClosed is returned by everything on a node that was closed or is leaving,
	// or wrapped by what is returned when it had to close by itself.
	ErrClosed = errors.New("gossip: node is closed")
	// ErrNameTaken is returned by Start when another live node has the name, and
	// wrapped by Node.Err when that shows only later.
	ErrNameTaken = errors.New("gossip: another live node has this name")
	// ErrTooLarge is returned by writes of more than Config.MaxUpdate bytes.
	ErrTooLarge = engine.ErrTooLarge
	// ErrThrottled is returned by writes that would have to wait and are told not to,
	// and wrapped, with the context's error, by those that have waited in vain: at
	// present gossip cannot carry more (see Config.Flow).
	ErrThrottled = errors.New("gossip: writes are throttled")
	// ErrAttached is returned by Attach for a space that has a model already.
	ErrAttached = engine.ErrAttached
	// ErrNotAttached is returned by Detach for a space without a model.
	ErrNotAttached = engine.ErrNotAttached
	// ErrModelType is returned by Attach for a model of another type than the space had
	// before, or has at another node.
	ErrModelType = engine.ErrModelType
	// ErrQuota is returned by writes that would take a space over the limits that it was
	// attached with.
	ErrQuota = engine.ErrQuota
	// ErrNoRight is returned by writes to a space that this node may not write to, by
	// Config.MayWrite.
	ErrNoRight = engine.ErrNoRight
	// ErrClock is for writes under a clock that is far ahead of most others', and cannot be
	// corrected, as in earlier releases. A Node corrects its own.
	ErrClock = engine.ErrClock
	// ErrJoining is returned by writes that are told not to wait, in the first moments of
	// a node that found others: before one of them has taken it for a member.
	ErrJoining = engine.ErrJoining
	// ErrUnknownNode is returned by Retire for a name of which nothing is known.
	ErrUnknownNode = engine.ErrUnknownNode
	// ErrAlive is returned by Retire for a node that is not gone.
	ErrAlive = engine.ErrAlive
	// ErrNotHandedOver is wrapped by what Leave returns when keys are gone that no other node
	// may have, though others were expected.
	ErrNotHandedOver = errors.New("gossip: could hand over to nobody")
)

// Node is a running member of a cluster. All methods are safe for concurrent use.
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

// Member is a node of the cluster.
type Member struct {
	transport.Member
	// Metadata is what the node says of itself, by Config.Metadata or SetMetadata; nil if
	// nothing, if it is not here yet, or while the node is not there. It is the
	// receiver's own.
	Metadata []byte
}

// CatchUp is how far a node has got that fetches much from one peer: its name, and how
// many versions came of those that the peer had and the node did not. Versions count what
// was overwritten, too.
type CatchUp = engine.CatchUp

// Status is a node's view of itself and of the data. It has a JSON form, with the names of the
// fields.
type Status struct {
	Self    clock.Replica
	Addr    string
	Clean   bool // the models' state is exact for everything in Vector
	Vector  clock.Vector
	Pending uint64  // versions that peers know and this node does not, and links do not bring, as last seen
	CatchUp CatchUp // of a node that fetches much from one peer; zero: it does not
	Peers   int     // alive or suspect members besides this one
	// FailedSeeds says why this node is alone though Config.Join names others: what its last
	// attempt has tried, and how each ended. Empty: it is not alone, or waits to be joined.
	FailedSeeds []transport.SeedFailure
	Links       int                  // connections over which live updates come and go
	Rates       flowcontrol.Rates    // of this node's writes; Maximum is infinite while they are not held back
	Spaces      []engine.SpaceStatus // without the node's own
	Stats       engine.Stats
	Stable      time.Time // everything older is known to all members; zero: unknown, or nothing waits to be collected
	Oldest      time.Time // of the tombstones and expired updates that wait to be collected; zero: none do
	Waiting     []string  // the reasons why tombstones are not collected yet, for people to read; empty: none
	// WaitingFor has the sorted names of the nodes that collection waits for. They include dead nodes
	// that are no longer members, and this node while it is not clean. Healthy members appear briefly,
	// until their next report arrives.
	WaitingFor []string
	Retired    int // node names of which something is over: they left, were lost, or have begun later lives
	// ClockAhead is how far this node's clock is ahead of the cluster's time, negative if it is
	// behind; 0 if that is no more than a second. Where as many clocks say one thing as another
	// it is how far it is ahead of those that say something else.
	ClockAhead time.Duration
	// Synced says that the node has what its peers had when it started: see [Node.Synced].
	Synced bool
	Store  StoreStatus // of Config.Dir
}

// Start starts a node and returns when it can be used: it has loaded what Config.Dir
// has, listens, and one attempt to join was made. ctx bounds that. A node whose
// seeds do not answer serves alone and keeps trying. Errors: a field that Validate names,
// ErrNameTaken, or what the network or the metrics registry said; with Config.Dir also
// ErrLocked, ErrOwner, ErrDamaged, ErrNewer, or what the file system said.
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
	n.syncing.lost = cfg.Dir != "" && disk.IsBare(cfg.Dir)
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
	n.recorder = &persistence{node: n}
	n.notes = newNotes(n)
	n.patience, n.hurry = context.WithCancel(context.Background())
	n.engine, err = engine.New(now, engine.Config{
		Self:    clock.Replica{Node: cfg.Name, Epoch: uint64(max(now.UnixMilli(), 1))},
		Cluster: cfg.Cluster, Codec: n.codec, Rand: rand.New(rand.NewSource(seed)),
		Interval: cfg.Interval, MinInterval: cfg.MinInterval, MaxInterval: cfg.MaxInterval,
		Budget: cfg.Budget, Window: cfg.Window, Order: cfg.Order, Flow: n.throttle.flow(), MaxDatagram: cfg.MaxDatagram, MaxUpdate: cfg.MaxUpdate,
		Collect: true, RemoveAfter: cfg.RemoveAfter, ReportInterval: cfg.ReportInterval, JoinTimeout: joinTimeout,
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
	n.syncing.done, n.syncing.due = make(chan struct{}), now
	if joining || len(n.cfg.Join) > 0 {
		n.syncing.due = now.Add(joinTimeout)
	}
	n.sync(now)
	if err := n.describe(); err != nil {
		return err
	}
	return n.register()
}

// Status returns what the node knows now; what it knew last, once it is closed.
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

// Retire declares a failed node lost for good. The node no longer counts toward the majority, and
// collection no longer waits for it or for its missing updates. The other nodes learn of this by gossip.
//
// Call Retire when too few nodes are left for a majority, or to let the cluster forget the vector entry
// of a name that will not be used again. Otherwise a majority stops counting a failed node by itself.
//
// Retire does not remove a write that some node holds; "Deleting" in the package comment has the limits.
// If this node has no majority, all replicas that exist so far stay in the version vector for good,
// because unreachable nodes may hold more of their writes. If the retired node is running after all, it
// becomes a new replica and keeps its writes.
//
// Retire returns ErrAlive for a member that has not failed, ErrUnknownNode, ErrClosed, or ctx's error.
func (n *Node) Retire(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return n.do(func(now time.Time) (engine.Output, error) {
		if name == n.cfg.Name {
			return engine.Output{}, fmt.Errorf("%w: %q is this node", ErrAlive, name)
		}
		return engine.Output{}, n.engine.Retire(now, name)
	})
}

// Done returns a channel that is closed when the node is: by Close, by Leave, or
// by itself when it cannot go on, which Err tells apart.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns nil while the node is open, and then why it is not: ErrClosed, or
// an error that wraps it and ErrNameTaken when it turned out that an older live
// node has this name, or the transport's error.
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
