package swim

import (
	"bytes"
	"maps"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
)

// introducer tells a process that this node rejects it in favor of another process with the same name.
// Only the rejected process can resolve that, by superseding the other one or yielding to it.
//
// An introduction is a member list exchange. The rejected process may have ended long ago, and each
// exchange can prompt the next, so only one runs at a time, and each process gets at most one per
// interval. Other requests are dropped, because later member lists repeat them. A process that cannot be
// dialed hears of the other one only when it starts an exchange itself.
type introducer struct {
	interval time.Duration // Config.RedialInterval
	pushPull func(addr string) error
	spawn    func(func())

	mu      sync.Mutex
	current *introduction                            // the one in flight, or nil
	recent  map[[meta.IncarnationSize]byte]time.Time // when each process's latest introduction began
}

type introduction struct {
	to         meta.Contact
	correction *mlwire.News // may be nil
}

// introduce exchanges member lists with the process that n announces, in the background. The list
// includes the correction, unless that is nil.
func (in *introducer) introduce(n mlwire.News, correction *mlwire.News) {
	to := meta.Contact{Addr: n.Addr, Incarnation: bytes.Clone(meta.Incarnation(n.Meta))}
	if !in.begin(meta.IDOf(n.Meta), &introduction{to, correction}) {
		return
	}
	in.spawn(func() {
		defer in.end()
		_ = in.pushPull(mlwire.JoinTarget(to)) // a later member list prompts another attempt
	})
}

// begin reports whether the limits allow an introduction, and if so, makes it the current one.
func (in *introducer) begin(process [meta.IncarnationSize]byte, next *introduction) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.current != nil {
		return false
	}
	now := time.Now()
	maps.DeleteFunc(in.recent, func(_ [meta.IncarnationSize]byte, began time.Time) bool {
		return now.Sub(began) >= in.interval
	})
	if _, ok := in.recent[process]; ok {
		return false
	}
	in.recent[process] = now
	in.current = next
	return true
}

func (in *introducer) end() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.current = nil
}

// correctionsFor returns the entries to add to a member list for a process that this node has dialed.
func (in *introducer) correctionsFor(to meta.Contact) []mlwire.News {
	in.mu.Lock()
	defer in.mu.Unlock()
	c := in.current
	if c == nil || c.correction == nil || !bytes.Equal(c.to.Incarnation, to.Incarnation) {
		return nil
	}
	return []mlwire.News{*c.correction}
}
