package memnet

import "time"

// pendingTimer is an entry in Network.timers, which stays there until it fires or is stopped.
type pendingTimer struct{ timer *time.Timer }

// after runs f under n.mu after d, unless the last endpoint closes first. The caller holds n.mu.
func (n *Network) after(d time.Duration, f func()) {
	a := &pendingTimer{}
	n.timers[a] = struct{}{}
	a.timer = time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if _, ok := n.timers[a]; !ok { // stopped while waiting for the lock
			n.firing--
			n.idle.Broadcast()
			return
		}
		delete(n.timers, a)
		f()
	})
}

// stopTimers stops all timers, and waits for those that have already fired. The caller holds n.mu,
// which is released while waiting.
func (n *Network) stopTimers() {
	for a := range n.timers {
		if !a.timer.Stop() {
			n.firing++
		}
		delete(n.timers, a)
	}
	for n.firing > 0 {
		n.idle.Wait()
	}
}
