package gossip

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// SpaceConfig sets the quota of a space for [Node.AttachWith]. The zero value means no limits.
//
// The limits apply only to this node's own writes, which return [ErrQuota] if they would exceed a
// limit. Updates from other nodes are always accepted, so that the nodes converge, and can take a
// space over its limits. Such a space still accepts deletes and writes that do not make it larger.
type SpaceConfig struct {
	// MaxKeys is the maximum number of values in the space: keys for a map, and retained updates
	// for other models. Tombstones and expired values do not count. The default is 0, for no limit.
	MaxKeys int

	// MaxBytes is the maximum total size in bytes of the keys and values in the space, including
	// deleted keys that have not been collected yet. The default is 0, for no limit.
	MaxBytes int64
}

// Validate returns an error that names the first invalid field, or nil if there is none.
func (c SpaceConfig) Validate() error {
	switch {
	case c.MaxKeys < 0:
		return fmt.Errorf("gossip: SpaceConfig.MaxKeys: %d is negative", c.MaxKeys)
	case c.MaxBytes < 0:
		return fmt.Errorf("gossip: SpaceConfig.MaxBytes: %d is negative", c.MaxBytes)
	}
	return nil
}

// Attach makes h the model of the named space. A space is a named collection of replicated data,
// and its model is the data type, such as [model.Map], through which the program reads and writes
// it. When Attach returns, h holds everything that the node has received for the space. The
// node's writes and gossip wait while h takes in that data, but most reads of other spaces continue.
//
// A node can attach a space at any time, and stores and relays the updates of spaces that it has
// not attached. All nodes must attach the same type of model to a space. The name must be 1 to 128
// bytes of valid UTF-8, and must not begin with the reserved prefix "gossip:".
//
// Attach returns [ErrAttached] if the space already has a model, [ErrModelType] if the space is
// known to have a different type, and [ErrClosed] if the node is closed. It also fails if h has
// been attached before, or if the space would exceed the limit of 1,000 spaces.
func (n *Node) Attach(space string, h model.Handle) error {
	return n.AttachWith(space, h, SpaceConfig{})
}

// AttachWith is like [Node.Attach], but applies the limits in cfg to local writes.
func (n *Node) AttachWith(space string, h model.Handle, cfg SpaceConfig) error {
	switch {
	case space == "" || len(space) > engine.MaxName:
		return fmt.Errorf("gossip: space name is %d bytes, must be between 1 and %d", len(space), engine.MaxName)
	case !utf8.ValidString(space):
		return fmt.Errorf("gossip: space name %q is not valid UTF-8", space)
	case strings.HasPrefix(space, core.ReservedPrefix):
		return fmt.Errorf("gossip: space name %q begins with the reserved prefix %q", space, core.ReservedPrefix)
	}
	if err := cfg.Validate(); err != nil {
		return err
	}
	return n.attach(space, h, cfg)
}

func (n *Node) attach(space string, h model.Handle, cfg SpaceConfig) error {
	var attachedAt clock.Timestamp
	var more bool
	// expire hides some of the values that had expired when the space was attached.
	expire := func(now time.Time, e *engine.Engine) (engine.Output, error) {
		out := e.Expire(now)
		more = e.Overdue(now, attachedAt)
		return out, nil
	}
	err := n.core.Do(func(now time.Time, e *engine.Engine) (engine.Output, error) {
		if err := e.Attachable(space, h); err != nil { // check first, because Bind cannot be undone
			return engine.Output{}, err
		}
		host := &host{node: n, mu: n.core.Mu, space: space, model: h, gone: make(chan struct{})}
		if err := h.Bind(host); err != nil {
			return engine.Output{}, err
		}
		if err := e.AttachInSteps(space, h, n.admitReaders); err != nil {
			return engine.Output{}, err
		}
		e.SetLimits(space, engine.Limits{MaxKeys: cfg.MaxKeys, MaxBytes: cfg.MaxBytes})
		n.spaces[space] = host
		if t, ok := h.(model.Tender); ok {
			n.maintenance.Add(space, t)
		}
		attachedAt = clock.TimestampOf(e.Time(now))
		return expire(now, e)
	})
	for more {
		more = false
		_ = n.core.Do(expire) // the only error is ErrClosed
	}
	return err
}

// admitReaders runs work with core.Mu released. Both locks are held, and the ordering lock keeps
// out everything that adds or removes updates.
func (n *Node) admitReaders(work func()) {
	n.core.Mu.Unlock()
	defer n.core.Mu.Lock()
	work()
}

// Model returns the model attached to the named space, or nil if there is none.
func (n *Node) Model(space string) model.Model {
	defer n.core.Mu.RUnlock(n.core.Mu.RLock())
	if h := n.spaces[space]; h != nil && !strings.HasPrefix(space, core.ReservedPrefix) {
		return h.model
	}
	return nil
}

// discardBatch is the number of updates that Detach removes from a model at a time, while the
// readers of other spaces wait.
const discardBatch = 128

// Detach removes the model from the named space. Afterward the model reads as empty, its writes
// return [model.ErrDetached], and its watches end. Detach deletes no data: the node keeps storing
// and relaying the space's updates, and a new model attached later sees all of them.
//
// Detach returns [ErrNotAttached] if the space has no model, and [ErrClosed] if the node is closed.
func (n *Node) Detach(space string) error {
	var h *host
	var retained iter.Seq[*model.Update]
	err := n.core.Do(func(_ time.Time, e *engine.Engine) (engine.Output, error) {
		if h = n.spaces[space]; h == nil || strings.HasPrefix(space, core.ReservedPrefix) {
			return engine.Output{}, fmt.Errorf("%w: %q", ErrNotAttached, space)
		}
		h.detached = true
		close(h.gone)
		delete(n.spaces, space)
		n.watches.End(space)
		n.maintenance.Remove(space)
		n.monitor.Detached(space)
		retained = e.DetachSeq(space)
		return engine.Output{}, nil
	})
	if err != nil {
		return err
	}
	// Discard the newest updates first, because they may depend on older ones.
	sorted := slices.SortedFunc(retained, func(a, b *model.Update) int {
		return -cmp.Or(cmp.Compare(a.Time, b.Time), a.Dot.Compare(b.Dot))
	})
	for batch := range slices.Chunk(sorted, discardBatch) {
		h.discard(batch)
	}
	return nil
}

// discard removes updates from a detached model.
func (h *host) discard(updates []*model.Update) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, u := range updates {
		h.model.Discard(u)
	}
}
