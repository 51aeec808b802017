package presence

import (
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// AnnounceDeparture makes the members of the cluster and of the node's groups hide this process's values, once every live
// member has its writes. It sends only notices, and does not wait for them. The node and its groups must reject further
// writes. The returned channel is closed when the wait ends.
func (s *Service) AnnounceDeparture(groups []*Service) (delivered <-chan struct{}) {
	done := make(chan struct{})
	all := append([]*Service{s}, groups...)
	hasValues := slices.ContainsFunc(all, (*Service).hasSetValues)
	s.core.Mu.Lock() // no goroutine starts after the core is closed
	defer s.core.Mu.Unlock()
	if !hasValues || s.core.IsClosed() {
		close(done)
		return done
	}
	s.cfg.Go(func() {
		defer close(done)
		s.notifyAfterDelivery(all)
	})
	return done
}

func (s *Service) hasSetValues() bool {
	defer s.core.Mu.RUnlock(s.core.Mu.RLock())
	return len(s.withdrawal.spaces) > 0
}

// notifyAfterDelivery starts the notices of this node and its groups, once the writes of all of them have been delivered.
func (s *Service) notifyAfterDelivery(all []*Service) {
	var wg sync.WaitGroup
	for _, writer := range all {
		wg.Go(func() { s.awaitDelivery(writer) })
	}
	wg.Wait()
	if s.core.Err() != nil || s.cfg.Context.Err() != nil {
		return // the node has stopped, so the writes may not have been delivered
	}
	for _, writer := range all {
		writer.startNotices()
	}
}

// awaitDelivery waits until no live member lacks the writes of this node or one of its groups, or until this node stops.
func (s *Service) awaitDelivery(writer *Service) {
	writer.cfg.Members.Flush()
	short, _ := writer.cfg.Waiters.ConfirmLive(s.cfg.Context) // a shortfall accompanies any interrupted wait
	if short == nil || len(short.Lacking) == 0 {
		return
	}
	// The group has closed, and cannot learn when the other members have its data.
	mayLack := func(m transport.Member) bool { return m.Live() && slices.Contains(short.Lacking, m.Name) }
	for range s.cfg.Members.Events(s.cfg.Context) {
		if !slices.ContainsFunc(s.cfg.Members.List(), mayLack) {
			return
		}
	}
}
