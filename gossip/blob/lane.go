package blob

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/progress"
)

// A caller that joins a transfer inherits an earlier caller's choice of holder. One rule corrects
// that choice: while a chunk of a shared transfer is late, the lane asks which holder a new reader
// would choose, and starts the chunk again there, unless that holder is already sending it.
//
// The fetch continues while the lane asks, so the lane abandons a slow or distant holder only after
// another has answered. A chunk starts again at most once, so wrong answers cannot starve the
// callers.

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

	// Guarded by transfers.mu.
	users  int  // loads and shares
	isBusy bool // a load is using the download
}

func newLane(ctx context.Context, d *download, isShared func() bool) *lane {
	n := &lane{download: d, isShared: isShared}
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
	go func() {
		holder := n.awaitBetterHolder(checking)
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
	return n.download.readChunk(n.streamCtx, list, i, buf)
}

// awaitBetterHolder returns the store at which to start the current chunk again, or "" once ctx
// ends. That can be the same store, if it answers while its stream is dead.
func (n *lane) awaitBetterHolder(ctx context.Context) string {
	for delay := lateAfter; pause(ctx, delay); {
		hasChosen := n.download.asked.Load() != nil
		if !hasChosen || !n.isShared() {
			continue
		}

		holders := n.download.locate(ctx, n.canSupply)
		isComplete := ctx.Err() == nil
		if isComplete && len(holders) > 0 && holders[0].name != n.sender() {
			return holders[0].name
		}
		delay = min(2*delay, maxCheckDelay)
	}
	return ""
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
