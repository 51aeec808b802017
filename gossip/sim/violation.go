package sim

import (
	"fmt"
	"time"
)

// Violation is the error returned when an invariant does not hold. See gossip/docs/simulator.md.
type Violation struct {
	// Invariant names the invariant, such as "I3". It is "Until" if [Sim.Until] timed out.
	Invariant string
	// Node is the name of the node where the violation was found, or empty if it concerns no single
	// node.
	Node string
	// At is the virtual time since the start of the simulation.
	At time.Duration
	// Seed is the Config.Seed that reproduces the violation.
	Seed int64
	// Detail describes what went wrong.
	Detail string
}

// Error returns the invariant, node, time, seed, and detail as one message.
func (v *Violation) Error() string {
	where := ""
	if v.Node != "" {
		where = " at " + v.Node
	}
	return fmt.Sprintf("sim: %s violated%s after %v, seed %d: %s", v.Invariant, where, v.At, v.Seed, v.Detail)
}

// violate ends the simulation with a violation, unless it has ended.
func (s *Sim) violate(invariant string, n *Node, format string, args ...any) error {
	v := &Violation{Invariant: invariant, At: s.now, Seed: s.cfg.Seed, Detail: fmt.Sprintf(format, args...)}
	if n != nil {
		v.Node = n.name
	}
	s.fail(v)
	return s.failed
}

// fail ends the simulation with an error, unless it has ended.
func (s *Sim) fail(err error) {
	if s.failed == nil {
		s.failed = err
	}
}
