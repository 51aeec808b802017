package gossip

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/streamio"
)

// syncHello is what each end says first, as JSON. Fields that a release does not know are ignored.
type syncHello struct {
	Cluster   string          `json:"cluster"`
	Node      string          `json:"node"`
	ReadOnly  bool            `json:"readOnly,omitempty"`
	WriteOnly bool            `json:"writeOnly,omitempty"`
	Metadata  []byte          `json:"metadata,omitempty"`
	Living    []clock.Replica `json:"living"` // the node and its live members; none if it is ReadOnly
	Others    []clock.Replica `json:"others"` // other nodes that it knows of
	past

	// CatchingUp is set if Node.Synced would block.
	CatchingUp bool `json:"catchingUp,omitempty"`
	// Heartbeat is the interval at which the sender wants heartbeats. It is zero in releases that
	// neither send nor accept them.
	Heartbeat time.Duration `json:"heartbeat,omitempty"`
}

const (
	// goodbye is how long a meeting that has failed may take to tell the other end and to stop.
	goodbye = time.Second
	// maxReason is how many bytes of the other end's error message are passed on.
	maxReason = 1 << 10
)

// errFile prevents a session from writing its frames over a dump.
var errFile = errors.New("the stream is a file, which can only hold a dump: set ReadOnly or WriteOnly, and not Live")

// A meeting is a session: one call of Sync with a node at the other end. It has three main
// goroutines: run makes the decisions, read applies what arrives, and write sends what is in the
// queue.
type meeting struct {
	node   *Node
	cfg    SyncConfig
	stream io.ReadWriter
	reader frameReader
	queue  parcels
	peer   string // the other end's name; "" until it has said it
	life   uint64 // tells the engine successive streams to one node apart; guarded by streams.mu
	way    way    // the direction of updates; set with peer, guarded by Node.mu while oneWayFirst
	// oneWayFirst is set while updates go one way that will go both ways later. Guarded by Node.mu.
	oneWayFirst bool

	watched watchedStream  // all reads and writes of stream go through it
	work    sync.WaitGroup // the goroutines other than run

	hello  chan syncHello // capacity 1: the other end's first frame
	begun  chan struct{}  // closed when the engine knows the other end: messages are applied from then on
	news   chan struct{}  // capacity 1: a message was applied
	failed chan error     // capacity 1: why the meeting cannot go on
	over   chan struct{}  // closed when run is done: messages are not applied any more
	said   chan frameKind // capacity 2: a syncedFrame or an endFrame has arrived
	heard  chan struct{}  // closed when read returns
}

func newMeeting(n *Node, stream io.ReadWriter, cfg SyncConfig) *meeting {
	m := &meeting{
		node: n, cfg: cfg, stream: stream, watched: watchedStream{r: stream, w: stream},
		hello: make(chan syncHello, 1), begun: make(chan struct{}), news: make(chan struct{}, 1),
		failed: make(chan error, 1), over: make(chan struct{}), said: make(chan frameKind, 2), heard: make(chan struct{}),
	}
	m.reader.in.Reader = &m.watched
	m.queue.init(n)
	return m
}

// fail ends the meeting with an error. Only the first call counts.
func (m *meeting) fail(why error) {
	select {
	case m.failed <- why:
	default:
	}
}

func (m *meeting) run(ctx context.Context) error {
	if streamio.IsFile(m.stream) {
		streamio.Close(m.stream)
		return errFile
	}
	m.work.Go(m.read)
	m.work.Go(m.write)
	err := m.meet(ctx)
	if m.peer != "" {
		// The only error is ErrClosed: nothing is left to tell the engine then.
		_ = m.node.do(func(now time.Time) (engine.Output, error) {
			m.node.streams.remove(now, m.node.engine, m)
			return engine.Output{Fresh: true}, nil // the loop that feeds links looks at them
		})
	}
	close(m.over)
	if err == nil {
		return nil
	}
	err = cmp.Or(ctx.Err(), err) // the stream may have failed because the other end was cancelled, too
	last := parcel{kind: endFrame}
	if !errors.Is(err, ctx.Err()) && !errors.Is(err, ErrClosed) {
		last.content = []byte(err.Error())
	}
	_ = m.queue.push(last) // only messages are refused
	m.queue.wait(goodbye)
	m.queue.close()
	if _, ok := m.stream.(io.Closer); ok {
		streamio.Close(m.stream)
		streamio.Within(goodbye, m.work.Wait) // closing need not interrupt a Read or Write
	}
	return err
}

// meet exchanges headers with the other end, and then updates. It returns when both ends have ended.
func (m *meeting) meet(ctx context.Context) error {
	living, others := m.lives()
	mine := syncHello{
		Cluster: m.node.cfg.Cluster, Node: m.node.cfg.Name, ReadOnly: m.cfg.ReadOnly, WriteOnly: m.cfg.WriteOnly, Metadata: m.cfg.Metadata,
		CatchingUp: !m.node.Status().Synced, Heartbeat: m.heartbeat(),
	}
	if !mine.ReadOnly { // else the other end gets no updates, and need not know which nodes have them
		mine.Living, mine.Others, mine.past = living, others, m.past()
	}
	hello, err := json.Marshal(mine)
	if err != nil {
		return err
	}
	_ = m.queue.push(parcel{kind: headerFrame, content: hello}) // only messages are refused
	theirs, err := m.awaitHello(ctx)
	if err == nil {
		m.way, err = wayOf(&mine, &theirs)
	}
	if err == nil {
		err = m.accept(theirs, living)
	}
	if err == nil && m.way == outward && !m.node.cfg.passing {
		err = m.awaitSynced(ctx)
	}
	if err != nil {
		return err
	}
	// The sending end of a one-way stream catches up before it answers.
	refills := m.way == inward || m.way == bothWays && !theirs.CatchingUp
	err = m.node.do(func(now time.Time) (engine.Output, error) {
		m.peer = theirs.Node
		if m.way != outward {
			m.node.engine.Hear(append(theirs.Living, theirs.Others...))
		}
		if m.way == bothWays && isApart(&mine.past, &theirs.past) {
			m.oneWayFirst, m.way = true, inward
			if mine.Node < theirs.Node { // so the two ends choose opposite ways
				m.way = outward
			}
		}
		out, err := m.node.streams.add(now, m.node.engine, m)
		out.Fresh = true // there is another link
		return out, err
	})
	if err != nil {
		return err
	}
	close(m.begun)
	return m.exchange(ctx, refills)
}

// awaitHello waits for the other end's header. If that end supports heartbeats, it then starts
// sending them and expecting them.
func (m *meeting) awaitHello(ctx context.Context) (theirs syncHello, err error) {
	if m.cfg.Live {
		greeted := make(chan struct{})
		defer close(greeted)
		m.work.Go(func() { m.watch(&m.watched.reads, greeted) })
	}
	select {
	case theirs = <-m.hello:
	case err = <-m.failed:
	case <-ctx.Done():
		err = ctx.Err()
	case <-m.node.done:
		err = m.node.Err()
	}
	if theirs.Heartbeat > 0 {
		m.work.Go(func() { m.sendHeartbeats(theirs.Heartbeat) })
		m.work.Go(func() { m.watch(&m.watched.reads, m.over) })
	}
	return theirs, err
}

// awaitSynced waits until this node has caught up with its own cluster, or the session fails.
//
// Only the sending end of a one-way stream waits. On a two-way stream each end may need the other's
// updates in order to catch up, so waiting could deadlock.
func (m *meeting) awaitSynced(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	synced := make(chan error, 1)
	go func() { synced <- m.node.Synced(ctx) }()
	select {
	case err := <-synced:
		return err
	case err := <-m.failed:
		return err
	}
}

// noteRefilled records that this node has received a complete state over the stream. A node whose
// store was emptied waits for other members before it counts as synced. If it has no seeds, a stream
// may be its only source, so it stops waiting for them.
func (m *meeting) noteRefilled() {
	m.node.mu.Lock()
	defer m.node.mu.Unlock()
	if len(m.node.cfg.Join) == 0 {
		m.node.syncing.lost = false
	}
}

// past returns which updates this node knows, and up to where it has collected.
func (m *meeting) past() past {
	defer m.node.mu.RUnlock(m.node.mu.RLock())
	return pastOf(m.node.engine)
}

// lives returns the nodes that the other end must know of: all except those that exist only while a dump
// is read.
func (m *meeting) lives() (living, others []clock.Replica) {
	if m.node.cfg.passing {
		return nil, nil
	}
	defer m.node.mu.RUnlock(m.node.mu.RLock())
	living, others = m.node.engine.Lives()
	isPassing := func(id clock.Replica) bool { return strings.HasPrefix(id.Node, dumpName) }
	return slices.DeleteFunc(living, isPassing), others
}

// accept returns an error if this node cannot, or should not, exchange updates with the other end.
func (m *meeting) accept(theirs syncHello, living []clock.Replica) error {
	if theirs.Cluster != m.node.cfg.Cluster {
		return fmt.Errorf("the other end belongs to cluster %q and this node to %q; both need the same Config.Cluster", theirs.Cluster, m.node.cfg.Cluster)
	}
	if theirs.Node == "" || len(theirs.Node) > engine.MaxName {
		return fmt.Errorf("%w: the other end's name has an invalid length of %d bytes", ErrStream, len(theirs.Node))
	}
	if theirs.Node == m.node.cfg.Name {
		return fmt.Errorf("%w: both ends are named %q", ErrNameTaken, theirs.Node)
	}
	epochs := make(map[string]uint64, len(living))
	for _, id := range living {
		epochs[id.Node] = id.Epoch
	}
	for _, id := range theirs.Living {
		if mine := epochs[id.Node]; mine != 0 && id.Epoch != 0 && mine != id.Epoch {
			return fmt.Errorf("%w: each side has a different node named %q; names must be unique across connected clusters", ErrNameTaken, id.Node)
		}
	}
	if m.cfg.Header == nil {
		return nil
	}
	return m.cfg.Header(SyncHeader{Node: theirs.Node, Metadata: theirs.Metadata, CatchingUp: theirs.CatchingUp})
}

// exchange runs until both ends have ended: first each gets what the other has, and then, with Live, what
// is written. If refills is set, the other end sends its cluster's complete state.
func (m *meeting) exchange(ctx context.Context, refills bool) error {
	ticker, pulse := time.NewTicker(m.node.cfg.MinInterval), time.NewTicker(m.node.cfg.Interval/4+1)
	defer ticker.Stop()
	defer pulse.Stop()
	var read uint64                // how often something had been read at the last pulse
	var has, theyHave, inSync bool // this end has what the other one had; the reverse; both
	var ended, theyEnded bool      // this end has sent its last frame; the other one has
	for {
		if !has {
			if has = m.hasMet(); has {
				ticker.Stop()
				_ = m.queue.push(parcel{kind: syncedFrame})
				m.goBothWays()
				if refills {
					m.noteRefilled()
				}
			}
		}
		if has && theyHave && !inSync {
			inSync = true
			if m.cfg.InSync != nil {
				m.cfg.InSync()
			}
		}
		if !ended && (theyEnded || inSync && !m.cfg.Live) {
			ended = true
			_ = m.queue.push(parcel{kind: endFrame})
		}
		if theyEnded {
			return m.part(ctx, inSync)
		}
		select {
		case kind := <-m.said:
			theyHave, theyEnded = theyHave || kind == syncedFrame, kind == endFrame
		case <-m.news:
		case <-ticker.C:
		case <-pulse.C:
			if now := m.reader.in.times.Load(); now != read || m.queue.isWriting() {
				read = now
				m.wait()
			}
		case err := <-m.failed:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-m.node.done:
			return m.node.Err()
		}
	}
}

// hasMet reports whether this node has what the other end had at the start.
func (m *meeting) hasMet() (ok bool) {
	m.node.mu.Lock()
	defer m.node.mu.Unlock()
	if m.oneWayFirst && m.way == outward {
		return false // the other end has not sent any updates yet
	}
	return m.node.closed == nil && m.node.engine.HasMet(time.Now(), m.peer)
}

// wait tells the engine that messages are still being transferred, so that nothing times out.
func (m *meeting) wait() {
	m.node.mu.Lock()
	defer m.node.mu.Unlock()
	if m.node.closed == nil {
		m.node.engine.Wait(time.Now(), m.peer)
	}
}

// part waits until this end's last frame is written, as the other end may wait for it.
func (m *meeting) part(ctx context.Context, inSync bool) error {
	// No more heartbeats arrive, so only the progress of writes shows that the other end is there.
	m.work.Go(func() { m.watch(&m.watched.writes, m.over) })
	for written := false; !written; {
		select {
		case <-m.queue.written:
			written = true
		case err := <-m.failed:
			if errors.Is(err, ErrSilent) { // other failures do not matter once the other end has ended
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-m.node.done:
			return m.node.Err()
		}
	}
	if !inSync {
		return fmt.Errorf("%w: the other end stopped before the two nodes were in sync", io.ErrUnexpectedEOF)
	}
	return nil
}
