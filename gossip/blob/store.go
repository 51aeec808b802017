package blob

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
)

// The spaces that a store attaches to its node. If the cluster has a gossip.Config.MayWrite, it must let every
// node with a store write to both.
const (
	// PinsSpace holds a model.Map[Pin].
	PinsSpace = "scuttlebutt.blobs.pins"
	// StoresSpace holds a model.Presence[bool], which lists the nodes with an open store.
	StoresSpace = "scuttlebutt.blobs.stores"
)

// withdrawTimeout limits how long Close tries to tell the other nodes.
const withdrawTimeout = time.Second

// A Store holds one node's copies of blobs, serves them to other nodes, and fetches the blobs that it lacks.
// All methods are safe for concurrent use.
type Store struct {
	cfg       Config
	node      *gossip.Node
	listener  net.Listener
	life      *lifetime
	closed    chan struct{} // closed once the store has shut down
	dir       *directory
	pins      *pinSet
	peers     *peers
	recovery  *recovery
	collector *collector
	copier    copier
	transfers *transfers

	handoffs   atomic.Int64 // while it is positive, the store takes no copies
	commits    atomic.Int64 // the calls that are writing a pin, which a handoff must see
	heldPinned bool         // the store had a needed copy when it closed; set before closed is closed
	handedOff  atomic.Bool  // Leave has succeeded

	fetched atomic.Int64 // see Status
}

// Open opens a node's blob store. A node can have only one open store at a time. Open waits for
// [gossip.Node.Synced], so that the store knows the pins. The context applies only to Open itself. The store
// stops with the node: [gossip.Node.Leave] and [gossip.Node.Decommission] hand off its blobs, and then close it.
func Open(ctx context.Context, node *gossip.Node, cfg Config) (*Store, error) {
	s, err := open(ctx, node, cfg)
	if err != nil {
		return nil, fmt.Errorf("blob: open: %w", err)
	}
	return s, nil
}

func open(ctx context.Context, node *gossip.Node, cfg Config) (*Store, error) {
	cfg, err := cfg.withDefaults(parts.Of(node).Warnings())
	if err != nil {
		return nil, err
	}
	s := &Store{cfg: cfg, node: node, life: newLifetime(), closed: make(chan struct{})}
	s.pins = &pinSet{node: node, names: map[Ref][]string{}}
	s.peers = &peers{node: node, life: s.life, dialer: &dialer{node: node, life: s.life, stores: s.Stores, routes: map[string]route{}}}
	s.listener, err = parts.Of(node).Listen(service)
	if errors.Is(err, gossip.ErrListening) {
		return nil, errors.New("the node already has a store")
	} else if err != nil {
		return nil, err
	}
	if err := s.start(ctx); err != nil {
		s.shutdown()
		return nil, err
	}
	s.life.running.Go(s.serve)
	s.life.running.Go(s.maintain)
	s.life.running.Go(func() { s.pins.watch(s.life.ctx) })
	s.life.running.Go(func() { scanner{s.dir, cfg.ScanRate}.run(s.life.ctx, cfg.RepairInterval) })
	go func() {
		select {
		case <-s.life.ctx.Done():
		case <-node.Done():
		}
		s.shutdown()
	}()
	if err := parts.Of(node).Add(parts.Blobs, part{s}); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// start loads the directory and the pins, and announces the store.
func (s *Store) start(ctx context.Context) (err error) {
	if s.dir, err = openDirectory(s.cfg.Dir, s.cfg.MaxBytes, s.cfg.Logger); err != nil {
		return err
	}
	journal := openJournal(s.dir)
	s.peers.dir = s.dir
	s.collector = &collector{dir: s.dir, journal: journal, pins: s.pins, peers: s.peers, keep: s.cfg.KeepUnpinned}
	s.copier = copier{dir: s.dir, evict: s.collector.evict}
	s.transfers = &transfers{life: s.life, copier: s.copier, newDownload: s.newDownload, byRef: map[Ref]*transfer{}}
	if err := s.node.Attach(PinsSpace, &s.pins.m); err != nil {
		return err
	}
	if err := parts.Of(s.node).Attach(StoresSpace, &s.peers.stores); err != nil {
		return err
	}
	if err := s.node.Synced(ctx); err != nil {
		return err
	}
	s.recovery = &recovery{dir: s.dir, journal: journal, pins: s.pins, log: s.cfg.Logger}
	s.recovery.awaitEvidence(ctx)
	if err := s.recovery.review(ctx); err != nil {
		return err
	}
	return s.peers.stores.Set(ctx, true)
}

// Close stops the store without a handoff, and keeps its files. It interrupts all transfers, and waits for
// the calls in progress, except a [Store.Put] that is blocked in its reader. It always returns nil.
//
// [gossip.Node.Leave] hands off blobs only while the store is open. After Close, a blob that no other store
// has is unavailable until this one opens again.
func (s *Store) Close() error {
	s.life.end()
	<-s.closed
	return nil
}

func (s *Store) shutdown() {
	defer close(s.closed)
	s.life.end()
	_ = s.listener.Close() // it cannot fail
	s.life.running.Wait()
	s.setUnderreplicated(0)
	if s.recovery != nil {
		_ = s.recovery.review(s.life.ctx) // records the latest removals of pins, and writes no pin
		s.recovery.journal.close()
		s.dir.close()
		s.heldPinned = !s.handedOff.Load() && len(s.pinnedCopies()) > 0
	}
	// If these calls fail, the node is stopping or overloaded. Other stores then find that this one does not answer.
	if s.node.Model(StoresSpace) == &s.peers.stores {
		ctx, cancel := context.WithTimeout(context.Background(), withdrawTimeout)
		defer cancel()
		if parts.Of(s.node).Available() == nil { // otherwise see part.Depart
			_ = s.peers.stores.Delete(ctx)
		}
		_ = s.node.Detach(StoresSpace)
	}
	if s.pins.isAttached() {
		_ = s.node.Detach(PinsSpace)
	}
}

func (s *Store) newDownload(ref Ref) *download {
	return &download{
		peers: s.peers, dir: s.dir, pins: s.pins, ref: ref, fetched: &s.fetched,
		hurried: make(chan struct{}, 1), failedAt: map[string]int{},
	}
}

// Has reports whether this node has a complete copy of a blob. It does not verify the copy.
func (s *Store) Has(ref Ref) bool { return s.dir.has(ref) }

// Stores returns the sorted names of the live nodes that have an open store, including this one.
func (s *Store) Stores() (names []string) {
	for name := range s.peers.stores.All() {
		names = append(names, name)
	}
	return names
}

// Status describes one node's store.
type Status struct {
	// Blobs is the number of complete copies.
	Blobs int
	// Bytes is the size that counts against Config.MaxBytes.
	Bytes int64
	// Fetched is the number of bytes of content received from other nodes since the store was opened.
	Fetched int64
	// Underreplicated is the number of pinned blobs in the whole cluster that had too few readable copies, or
	// none, at the last count; see Config.RepairInterval.
	Underreplicated int
}

// Status returns the current state of the store.
func (s *Store) Status() Status {
	return Status{
		Blobs:           s.dir.countComplete(),
		Bytes:           s.dir.bytes(),
		Fetched:         s.fetched.Load(),
		Underreplicated: int(parts.Of(s.node).Underreplicated().Load()),
	}
}
