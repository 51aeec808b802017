package gossip

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
)

func init() {
	testhook.Pause = func(node any, f func()) {
		n := node.(*Node)
		n.order.Lock()
		defer n.order.Unlock()
		f()
	}
	testhook.ReadEngine = func(node any, f func(*engine.Engine)) {
		n := node.(*Node)
		defer n.mu.RUnlock(n.mu.RLock())
		f(n.engine)
	}
}
