package gossip

import (
	"context"
	"time"
)

// admissionTimeout is how long a node that has found others waits for one of them to admit it as a
// member. After that it accepts writes anyway, like one side of a partition.
const admissionTimeout = 5 * time.Second

// awaitAdmission returns when local writes may be taken: to be tried again.
func (n *Node) awaitAdmission(ctx context.Context) error {
	reader := n.mu.RLock()
	joining, patience := n.joining, admissionTimeout
	n.mu.RUnlock(reader)
	if joining == nil { // it was declared lost, and begins anew
		patience = n.cfg.MinInterval
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-joining:
		return nil
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-n.done:
		return n.Err()
	}
}
