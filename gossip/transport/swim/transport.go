package swim

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

// ErrNameTaken means that another live process has this node's name. That process either started
// earlier, or replaced this one while it was suspended or partitioned. [Start] returns this error.
// If the conflict is found later, the transport stops and [Transport.Err] returns it.
var ErrNameTaken = errors.New("swim: another live process has this name")

var (
	_ transport.Linker      = (*Transport)(nil)
	_ transport.FuncSender  = (*Transport)(nil)
	_ transport.Source      = (*Transport)(nil)
	_ transport.Keyed       = (*Transport)(nil)
	_ transport.Renamer     = (*Transport)(nil)
	_ transport.ReadyMarker = (*Transport)(nil)
)

// Transport is a [transport.Transport] that uses UDP and TCP. Create one with [Start]. All methods
// are safe for concurrent use.
type Transport struct {
	cfg         Config
	log         *slog.Logger // writes to logs
	logs        *logqueue.Queue
	incarnation []byte // identifies this process
	meta        []byte // this node's metadata, without the packet key
	standings   standingTracker
	count       *counters
	socks       *sockets
	inbox       *inbox
	roster      *roster
	links       *stream.Links
	free        func(msg []byte)                      // links.Free, bound once to avoid an allocation per message
	reach       *reach                                // of memberlist
	list        atomic.Pointer[memberlist.Memberlist] // nil only inside Start
	datagrams   chan datagram
	seeds       seeds
	claims      chan claim    // of our name by others, to be looked into
	alone       chan struct{} // has one when the last other member has gone
	oversized   sync.Once     // logs the first incoming message that exceeds MaxStream
	unlisted    atomic.Bool
	replacement atomic.Pointer[contact] // the later process that took this one's name, if any
	listedGone  atomic.Int64            // how often a peer had this node as failed or left when they exchanged lists
	pending     atomic.Pointer[query]   // that waits for an answer, nil when none does
	replies     chan reply              // to the questions of others

	ctx     context.Context // canceled when Close begins
	cancel  context.CancelFunc
	stopped chan struct{}  // closed when nothing more may be sent
	wg      sync.WaitGroup // every goroutine but those of socks, inbox, links and memberlist
	done    chan struct{}  // closed when everything has stopped

	mu      sync.Mutex
	closing bool // Send returns ErrClosed
	err     error
}

// Start opens the sockets and makes one attempt to join the cluster, bounded by ctx and
// Config.JoinTimeout. It is not an error if no seed answers: the transport starts alone and keeps
// trying in the background. The context is not used after Start returns.
//
// Start returns an error if cfg is invalid or the sockets cannot be opened, and [ErrNameTaken] if
// another live process has the name. The caller must close the transport.
func Start(ctx context.Context, cfg Config) (*Transport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	cfg.Join = slices.Clone(cfg.Join)
	cfg.Keys, _ = checkKeys(cfg.Key, cfg.Keys, cfg.TLS) // makes a copy; Validate has checked the keys
	t := &Transport{
		cfg:         cfg,
		logs:        logqueue.New(cfg.Logger),
		incarnation: newIncarnation(time.Now()),
		datagrams:   make(chan datagram, cfg.DatagramQueue),
		claims:      make(chan claim, 1),
		alone:       make(chan struct{}, 1),
		replies:     make(chan reply, 1),
		seeds:       seeds{lookups: map[string]*lookup{}},
		stopped:     make(chan struct{}),
		done:        make(chan struct{}),
	}
	t.meta = newMeta(t.incarnation, cfg.Format)
	t.log, t.count = t.logs.Logger(), newCounters(t.logs)
	t.cfg.Logger = t.log // only the queue may call the user's handler
	t.reach = &reach{to: t}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	if err := t.start(ctx); err != nil {
		t.cancel()
		t.reach.end()
		t.logs.Close()
		return nil, err
	}
	return t, nil
}

// start creates the components and joins the cluster.
func (t *Transport) start(ctx context.Context) error {
	var err error
	if t.links, err = t.newLinks(); err != nil {
		return fmt.Errorf("swim: %w", err)
	}
	t.free = t.links.Free
	cfg := t.cfg // memberlist holds on to the sockets, and they to Cut
	if cfg.Cut != nil {
		cfg.Cut = t.reach.cut
	}
	if t.socks, err = listen(ctx, cfg, t.count); err != nil {
		t.links.Close()
		return err
	}
	t.socks.incarnation, t.socks.processNamed, t.socks.packetKeyNamed = t.incarnation, t.reach.processNamed, t.reach.packetKeyNamed
	t.socks.probeLimit = t.reach.probeLimit
	t.roster = newRoster(t.cfg, transport.Member{Name: t.cfg.Name, Addr: t.socks.addr.String(), State: transport.Alive, Self: true})
	t.standings.counts = t.roster.counts
	t.inbox = newInbox(t.cfg.ReceiveQueue, t.cfg.ReceiveBytes)
	t.socks.run(t.links.Serve)
	list, err := memberlist.Create(t.memberlistConfig())
	if err != nil {
		t.inbox.close()
		t.links.Close()
		_ = t.socks.Shutdown()
		return fmt.Errorf("swim: %w", err)
	}
	t.list.Store(list)
	t.wg.Go(t.writeDatagrams)
	t.wg.Go(t.sweep)
	if err := t.firstJoin(ctx); err != nil {
		t.stop(doneContext(), err)
		return err
	}
	t.standings.start(time.Now())
	t.wg.Go(t.rejoin)
	t.wg.Go(t.watchClaims)
	if t.cfg.TLS != nil {
		t.wg.Go(t.rotatePacketKey)
	}
	return nil
}

func (t *Transport) memberlistConfig() *memberlist.Config {
	adapter := &logAdapter{count: t.count, suspect: t.reach.suspect}
	c := memberlist.DefaultLANConfig()
	c.Name = t.cfg.Name
	c.Transport = t.socks // adds the cluster name and encryption
	c.UDPBufferSize = sentPacket - t.socks.envelope.overhead() - packetRoom
	c.BindPort = int(t.socks.addr.Port())
	c.Logger = log.New(adapter, "", 0)
	c.EnableCompression = false
	c.TCPTimeout = t.cfg.TCPTimeout
	c.ProbeInterval = t.cfg.ProbeInterval
	c.ProbeTimeout = t.cfg.ProbeTimeout
	c.SuspicionMult = t.cfg.SuspicionMult
	c.GossipInterval = t.cfg.GossipInterval
	c.RetransmitMult = 8 // with 4, one node of 8 occasionally misses a change
	c.PushPullInterval = t.cfg.PushPullInterval
	c.GossipToTheDeadTime = t.cfg.GossipToTheDead
	// A failed node may return at another address as soon as the news of its failure has spread.
	// Before that, nodes that still believe in the old process would accuse the new one.
	c.DeadNodeReclaimTime = t.cfg.ProbeInterval
	d := delegate{t.reach}
	c.Delegate, c.Events, c.Alive, c.Conflict, c.Merge, c.Ping = d, d, d, d, d, d
	return c
}

// Addr returns the advertised host:port, at which other nodes reach this one.
func (t *Transport) Addr() string { return t.socks.addr.String() }

// Send queues msg for the named node without blocking, as described by [transport.Transport]. It
// accepts messages to failed nodes. It returns [transport.ErrNoPeer] for an unknown node, a node
// that has left, or this node itself.
func (t *Transport) Send(to string, ch transport.Channel, msg []byte) error {
	return t.send(to, ch, len(msg), func(p peer) error {
		if ch == transport.Datagram && !t.isReplaced(p) {
			return t.queueDatagram(p, msg)
		}
		return t.links.Send(to, msg)
	})
}

// SendFunc queues a stream message that encode produces when it is about to be written. It
// implements [transport.FuncSender].
func (t *Transport) SendFunc(to string, size int, encode func(b []byte) []byte) error {
	return t.send(to, transport.Stream, size, func(peer) error { return t.links.SendFunc(to, size, encode) })
}

func (t *Transport) send(to string, ch transport.Channel, size int, queue func(p peer) error) error {
	limit := t.cfg.MaxDatagram
	if ch == transport.Stream {
		limit = t.cfg.MaxStream
	}
	if size > limit {
		return fmt.Errorf("swim: %s of %d bytes to %s, limit %d: %w", ch, size, to, limit, transport.ErrTooLarge)
	}
	t.mu.Lock()
	closing := t.closing
	t.mu.Unlock()
	if closing {
		return transport.ErrClosed
	}
	p, ok := t.roster.find(to)
	if !ok {
		t.count.inc(dropNoPeer)
		return fmt.Errorf("swim: %s to %q: %w", ch, to, transport.ErrNoPeer)
	}
	if err := queue(p); err != nil {
		return fmt.Errorf("swim: %w", err)
	}
	return nil
}

// Receive returns the channel of incoming messages, which is closed when the transport stops. Use
// either Receive or [Transport.Next], not both.
func (t *Transport) Receive() <-chan transport.Packet { return t.inbox.receive() }

// Next blocks until a message arrives and returns it. It returns false once the transport has
// stopped. It implements [transport.Source].
func (t *Transport) Next() (transport.Packet, bool) { return t.inbox.next() }

// Members returns all known nodes, including this one, sorted by name, and a channel that is closed
// when the list next changes. After Close, the list is empty and never changes.
func (t *Transport) Members() ([]transport.Member, <-chan struct{}) { return t.roster.members() }

// MarkReady records that the node serves clients, so that it counts as a replacement in a name
// conflict even if it has never had a peer. It implements [transport.ReadyMarker].
func (t *Transport) MarkReady() { t.standings.markReady() }

// Err returns nil while the transport is running. It returns [ErrNameTaken] if the transport
// stopped because of a name conflict, and [transport.ErrClosed] if Close stopped it.
func (t *Transport) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// Close leaves the cluster and stops the transport. It first waits until the stream messages queued
// for live peers are written, and then until up to three peers have acknowledged the departure.
// Each step is bounded by ctx and Config.LeaveTimeout. If ctx is already done, Close skips both
// steps, and peers see a crash.
//
// Close then closes all connections and discards queued messages. It waits for the transport's
// goroutines and for running calls of Config.Cut, and up to one second for Config.Logger to handle
// the remaining records. Afterward, no callback runs and nothing is logged. A memberlist probe or
// suspicion timer may outlive Close, but it ends by itself and holds no reference to the transport.
//
// Further calls wait for the first one to finish. Close always returns nil.
func (t *Transport) Close(ctx context.Context) error {
	t.stop(ctx, transport.ErrClosed)
	return nil
}

// fail stops the transport because of an error, which Err then returns.
func (t *Transport) fail(err error) {
	t.log.Info("swim: stopping", "err", err)
	go t.stop(doneContext(), err) // Close waits for it through t.done
}

// stop stops everything and waits for it. Only the first call has an effect.
func (t *Transport) stop(ctx context.Context, reason error) {
	t.mu.Lock()
	first := !t.closing
	if first {
		t.closing, t.err = true, reason
	}
	t.mu.Unlock()
	if !first {
		<-t.done
		return
	}
	t.cancel()
	if ctx.Err() == nil {
		t.flush(ctx)
		t.leave(ctx)
	}
	close(t.stopped)
	t.inbox.close() // releases the links that wait for room
	t.links.Close()
	_ = t.list.Load().Shutdown() // closes all connections, so nothing below waits for the network
	t.wg.Wait()
	t.reach.end()
	for len(t.datagrams) > 0 {
		<-t.datagrams
	}
	t.roster.close()
	t.logs.Close()
	close(t.done)
}

// sweep periodically expires old members and checks whether the process was suspended.
func (t *Transport) sweep() {
	tick := time.NewTicker(min(time.Second, max(t.cfg.RemoveAfter/4, time.Millisecond)))
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			t.roster.sweep(now)
			if t.standings.tick(time.Now()) { // after a suspension, now is the time of a missed tick
				t.unlisted.Store(true) // others may have found this node failed
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// doneContext returns a canceled context, with which stop skips the graceful steps.
func doneContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
