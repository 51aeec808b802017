package gossip

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// replacedSuffix ends the name under which a replaced node hands over what only it has.
const replacedSuffix = " (replaced)"

// bequeath hands over what only a node has written, if its transport has stopped because a later
// process has taken its place. Under its own name it cannot gossip any more. So it joins under
// another one, for a few seconds at most. It returns how many keys others have got so, and how many
// only the node may have.
func bequeath(n *Node) (handed, left int) {
	b := bequest{of: n}
	all, left := b.look()
	t, ok := n.transport.(transport.Renamer)
	if !ok || len(all) == 0 || n.store != nil || !errors.Is(failureOf(n.transport), ErrNameTaken) || !refuseWrites(n) {
		return 0, left
	}
	ctx, cancel := context.WithTimeout(n.patience, handOver)
	defer cancel()
	if err := b.begin(ctx, t); err != nil {
		n.log.Warn("handoff failed: writes that only this node has did not reach the cluster", "error", err)
		return 0, left
	}
	defer func() { _ = b.heir.shutdown(n.patience) }() // it has written nothing
	if err := b.heir.awaitAdmission(ctx); err != nil || !b.heir.hasPeers() {
		return 0, left
	}
	if all, left = b.look(); b.pass(ctx, all) {
		return left, 0
	}
	return 0, left
}

// bequest is what a node that was replaced leaves to others.
type bequest struct {
	of   *Node
	heir *Node // who passes it on; nil: there is none yet
}

// look returns what the node has written and others may lack, as far as it and its heir have heard,
// and how many keys that are.
func (b *bequest) look() ([]*model.Update, int) {
	defer b.of.mu.RUnlock(b.of.mu.RLock())
	e := b.of.engine
	known := e.Published()
	if b.heir != nil {
		defer b.heir.mu.RUnlock(b.heir.mu.RLock())
		known = max(known, b.heir.engine.Head(e.Self()))
	}
	return e.Bequest(time.Now(), known)
}

// begin starts the heir.
func (b *bequest) begin(ctx context.Context, t transport.Renamer) error {
	cfg := b.of.cfg
	cfg.Name = strings.ToValidUTF8(cfg.Name[:min(len(cfg.Name), engine.MaxName-len(replacedSuffix))], "") + replacedSuffix
	cfg.Bind, cfg.Advertise, cfg.Join, cfg.Key, cfg.Keys, cfg.CompressAbove = "", "", nil, nil, nil, 0
	cfg.Metadata, cfg.Metrics, cfg.Logger, cfg.Flow, cfg.Seed = nil, nil, nil, FlowOff, 0
	var err error
	if cfg.Transport, err = t.Rename(ctx, cfg.Name); err != nil {
		return err
	}
	if b.heir, err = Start(ctx, cfg); err != nil {
		return errors.Join(err, cfg.Transport.Close(canceled()))
	}
	return b.heir.beginHandoff() // it exits soon, so no other node may hand off to it
}

// pass gives others what the node has left, and reports whether one of them has it.
func (b *bequest) pass(ctx context.Context, all []*model.Update) bool {
	if len(all) == 0 {
		return true
	}
	// The only error is ErrClosed: then there are no peers.
	_ = b.heir.do(func(now time.Time) (engine.Output, error) { return b.heir.engine.Inherit(now, all), nil })
	return b.heir.handOver(ctx, func(e *engine.Engine, _ time.Time) bool { return e.HasPassedOn() })
}
