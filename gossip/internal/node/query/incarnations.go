package query

import (
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
)

// A request names its recipient's incarnation, which the engine learns from that node's messages.
// In a large cluster, two members may exchange none for many rounds. The code in this file lets a
// request learn the incarnation without waiting for a round.

// poll exchanges two short messages with a member, so that each learns the other's incarnation.
func (s *Service) poll(peer string) {
	// The only error is ErrClosed.
	_ = s.core.Do(func(now time.Time, e *engine.Engine) (out engine.Output, _ error) {
		if c, _ := e.Contact(peer); c.Member {
			e.AskVersion(now, peer, &out)
		}
		return out, nil
	})
}

// NoteSender wakes the pending requests to a peer that have not yet been told of the given
// incarnation. Call it after the engine has handled a message from that incarnation. It does not
// block.
func (s *Service) NoteSender(from clock.Replica) { s.watches.notify(from) }

// An incarnationWatch tells one request about the incarnations of its recipient.
type incarnationWatch struct {
	epoch   uint64        // the latest that it has reported; guarded by incarnationWatches.mu
	changed chan struct{} // has capacity 1
}

// incarnationWatches holds the watches of the pending requests. The zero value is empty.
type incarnationWatches struct {
	mu     sync.Mutex // no other lock is taken while it is held
	byPeer map[string][]*incarnationWatch
}

func (all *incarnationWatches) add(peer string) *incarnationWatch {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byPeer == nil {
		all.byPeer = map[string][]*incarnationWatch{}
	}

	w := &incarnationWatch{changed: make(chan struct{}, 1)}
	all.byPeer[peer] = append(all.byPeer[peer], w)
	return w
}

func (all *incarnationWatches) remove(peer string, w *incarnationWatch) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byPeer[peer] = slices.DeleteFunc(all.byPeer[peer], func(o *incarnationWatch) bool { return o == w })
	if len(all.byPeer[peer]) == 0 {
		delete(all.byPeer, peer)
	}
}

func (all *incarnationWatches) notify(from clock.Replica) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, w := range all.byPeer[from.Node] {
		if from.Epoch <= w.epoch {
			continue
		}
		w.epoch = from.Epoch
		core.Signal(w.changed)
	}
}
