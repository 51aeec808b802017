package blob

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/progress"
)

// A caller that joins a transfer inherits an earlier caller's choice of holder. One rule corrects
// that choice: while a chunk of a shared transfer is late, the lane asks which holder a new reader
// would choose, and starts the chunk again there, unless that holder is already sending it.
//
// The fetch continues while the lane asks, so the lane abandons a silent holder only after another
// has answered. An answer says nothing about speed, so a holder that is still sending is abandoned
// only if the other delivers the chunk first. A chunk starts again at most once, so wrong answers
// cannot starve the callers.

const (
	// lateAfter is the time after which a chunk is late, and after which a silent holder no longer
	// counts as sending.
	lateAfter = time.Second

	// maxCheckDelay bounds the backoff between the checks for one chunk.
	maxCheckDelay = 4 * lateAfter
)

// A lane is a source that reuses one download for consecutive loads. Callers in different parts of
// a blob use different lanes.
type lane struct {
	download   *download
	ctx        context.Context // ends with the last user; the methods of source must get this one
	cancel     func()
	isShared   func() bool
	receivedAt atomic.Pointer[time.Time] // when bytes last arrived, or nil

	// These belong to the load that is using the download. A stream outlasts the load that opens
	// it.
	streamCtx context.Context
	endStream func()
	outpaced  map[string]bool // the stores that have lost a race against a sender

	// Guarded by transfers.mu.
	users  int  // loads and shares
	isBusy bool // a load is using the download
}

func newLane(ctx context.Context, d *download, isShared func() bool) *lane {
	n := &lane{download: d, isShared: isShared, outpaced: map[string]bool{}}
	n.ctx, n.cancel = context.WithCancel(ctx)
	n.renewStream()
	return n
}

func (n *lane) renewStream() {
	observed := progress.Observe(n.ctx, func() { n.receivedAt.Store(new(time.Now())) })
	n.streamCtx, n.endStream = context.WithCancel(observed)
}

func (n *lane) isIdle() bool { return !n.isBusy && n.ctx.Err() == nil }

// sender returns the store whose bytes are arriving, or "" if there is none.
func (n *lane) sender() string {
	at := n.receivedAt.Load()
	if at == nil || time.Since(*at) >= lateAfter {
		return ""
	}
	return *n.download.asked.Load()
}

func (n *lane) hashList(context.Context) ([]byte, error) { return n.download.hashList(n.streamCtx) }

func (n *lane) readChunk(ctx context.Context, list []byte, i int, buf []byte) error {
	checking, stopChecking := context.WithCancel(ctx)
	chosen := make(chan string, 1)
	var delivered []byte // set before the send on chosen
	go func() {
		var holder string
		holder, delivered = n.awaitBetterHolder(checking, list, i)
		if holder != "" {
			n.endStream()
		}
		chosen <- holder
	}()

	err := n.download.readChunk(n.streamCtx, list, i, buf)
	stopChecking()
	holder := <-chosen
	if holder == "" {
		return err
	}

	// The stream has ended even if the chunk arrived at the last moment.
	n.download.close()
	n.download.holder = holder
	n.renewStream()
	if err == nil {
		return nil
	}
	if delivered != nil {
		copy(buf, delivered)
		n.download.diagnosis.reset()
		return nil
	}
	return n.download.readChunk(n.streamCtx, list, i, buf)
}

// awaitBetterHolder returns the store at which to continue, or "" once ctx ends. That can be the
// same store, if it answers while its stream is dead. It also returns chunk i, if that store has
// already delivered it.
func (n *lane) awaitBetterHolder(ctx context.Context, list []byte, i int) (holder string, chunk []byte) {
	for delay := lateAfter; pause(ctx, delay); {
		hasChosen := n.download.asked.Load() != nil
		if !hasChosen || !n.isShared() {
			continue
		}

		isFirstCheck := delay == lateAfter
		delay = min(2*delay, maxCheckDelay)
		holders := n.download.locate(ctx, n.canSupply)
		if ctx.Err() != nil || len(holders) == 0 {
			continue
		}

		best, sender := holders[0].name, n.sender()
		if sender == "" {
			return best, nil
		}
		if best == sender || n.outpaced[best] {
			continue
		}
		if chunk := n.race(ctx, best, list, i); chunk != nil {
			return best, chunk
		}

		// A race costs bandwidth, so it is repeated only if the sender had a long head start.
		n.outpaced[best] = isFirstCheck && ctx.Err() != nil
	}
	return "", nil
}

// race fetches chunk i from a store on a separate stream. It returns nil if that fails, or if ctx
// ends first.
func (n *lane) race(ctx context.Context, store string, list []byte, i int) []byte {
	d := n.download
	stream, err := d.peers.start(ctx, member{name: store}, request{Op: opRead, Ref: d.ref, Chunk: uint32(i)})
	if err != nil {
		return nil
	}
	rival := &download{peers: d.peers, ref: d.ref, fetched: d.fetched, stream: stream, next: i}
	defer rival.close()

	chunk := make([]byte, d.ref.chunkLen(i))
	if rival.receive(ctx, store, list, i, chunk) != nil {
		return nil
	}
	return chunk
}

// canSupply reports whether a store could send the blob. The sender need not answer, because its
// own stream may be filling the link.
func (n *lane) canSupply(ctx context.Context, m member) bool {
	if m.name == n.sender() {
		return true
	}
	if n.download.peers.dialer.isStuck(m.name) {
		return false
	}
	return n.download.hasCopy(ctx, m) || m.name == n.sender() // it may have begun meanwhile
}
