package gossip

import (
	"context"
	"errors"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// tenders are the handles that are asked to put their spaces in order.
type tenders struct {
	spaces map[string]model.Tender // changes under Node.order, by set
	wake   chan struct{}           // capacity 1: there may be something to do

	// Guarded by Node.order: one space is written to again and again, more often than not.
	last   string // that was looked up
	tended bool   // it is in spaces
}

// set makes a handle the tender of a space; nil: none is. Node.order is held.
func (t *tenders) set(space string, tender model.Tender) {
	if t.last, t.tended = "", false; tender == nil {
		delete(t.spaces, space)
	} else {
		t.spaces[space] = tender
	}
}

// has reports whether a space has a tender. Node.order is held.
func (t *tenders) has(space string) bool {
	if t.last != space {
		t.last, t.tended = space, t.spaces[space] != nil
	}
	return t.tended
}

func (t *tenders) signal() {
	select {
	case t.wake <- struct{}{}:
	default: // it has not seen the last one yet
	}
}

// noteTended wakes the loop that tends spaces when one of these has changed. Node.order
// is held.
func (n *Node) noteTended(changed []model.Change) {
	for i := 0; i < len(changed); {
		space := spaceOf(changed[i])
		if n.tenders.has(space) {
			n.tenders.signal()
		}
		for ; i < len(changed) && spaceOf(changed[i]) == space; i++ {
			if space == metadataSpace {
				n.described.note(changed[i])
			}
		}
	}
}

// tend puts spaces in order whenever that may be needed, until the node is closed.
func (n *Node) tend() {
	again := n.cfg.RemoveAfter // from then on others may be gone
	for {
		select {
		case <-n.done:
			return
		case <-n.tenders.wake:
		case <-time.After(again):
		}
		select { // changes come in bursts
		case <-n.done:
			return
		case <-time.After(n.cfg.MinInterval):
		}
		again = n.cfg.RemoveAfter
		if err := n.tendAll(context.Background()); err != nil { // a write ends with the node
			n.log.Debug("space maintenance failed, will retry", "error", err)
			again = n.cfg.Interval
		}
	}
}

func (n *Node) tendAll(ctx context.Context) error {
	n.order.Lock()
	all := make([]model.Tender, 0, len(n.tenders.spaces))
	for _, t := range n.tenders.spaces { // order: spaces do not see each other
		all = append(all, t)
	}
	n.order.Unlock()
	err := n.described.settle(ctx)
	for _, t := range all {
		err = errors.Join(err, t.Tend(ctx))
	}
	return err
}
