package mergeguard

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

const (
	// refusalMemory is how long a refusal remains a problem. It is longer than the time between two
	// attempts of a node to join.
	refusalMemory = time.Minute
	// maxRefusals limits the number of nodes that are listed as problems.
	maxRefusals = 10

	memberAdvice = "correct the seeds, or start the node that has moved with an empty directory; " +
		"to merge the two clusters' data on purpose, call Node.Join"
	streamAdvice = "connect the client to its own cluster, or give it an empty directory; " +
		"to merge the two clusters' data on purpose, call Node.Join, or sync once without SyncConfig.Client"
)

// A refusal is the latest one between this node and another, in either direction.
type refusal struct {
	name, addr string
	err        error
	at         time.Time
}

// Report implements [transport.Guard]. It does not take core.Mu.
func (g *Guard) Report(addr string, encoded []byte, dialed bool) {
	if dialed {
		g.wasRefused.Store(true)
	}

	theirs, _ := decode(encoded)
	err := fmt.Errorf("this node and %q at %s have %w: %s", theirs.name, addr, transport.ErrUnrelated, memberAdvice)
	g.record(refusal{name: theirs.name, addr: addr, err: err})
}

// RefuseStream reports that the stream to a node is refused, and returns the error. It does not
// take core.Mu.
func (g *Guard) RefuseStream(name string) error {
	err := fmt.Errorf("this node and %q have %w: %s", name, transport.ErrUnrelated, streamAdvice)
	g.record(refusal{name: name, err: err})
	return err
}

func (g *Guard) record(r refusal) {
	g.cfg.Log.Every(refusalMemory, "unrelated", slog.LevelWarn, "refused to merge with an unrelated cluster", "reason", r.err.Error())

	g.mu.Lock()
	defer g.mu.Unlock()
	r.at = time.Now()
	g.refusals = slices.DeleteFunc(g.refusals, func(old refusal) bool { return old.name == r.name })
	g.refusals = append(g.refusals, r)
	g.refusals = g.refusals[max(0, len(g.refusals)-maxRefusals):]
}

// current returns the recent refusals, except those of nodes with which this one has merged since.
// core.Mu must be held.
func (g *Guard) current() []refusal {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refusals = slices.DeleteFunc(g.refusals, func(r refusal) bool {
		isRefused := func(name string) bool { return name == r.name }
		return time.Since(r.at) >= refusalMemory || g.hasReplicatedWith(isRefused)
	})
	return slices.Clone(g.refusals)
}

// Problems returns a problem for each node that was recently refused, or has refused this one.
// core.Mu must be held.
func (g *Guard) Problems() (problems []transport.Problem) {
	for _, r := range g.current() {
		problems = append(problems, transport.Problem{Kind: transport.ProblemUnrelated, Addr: r.addr, Text: r.err.Error()})
	}
	return problems
}

// Err returns the latest of the [Guard.Problems] as an error that wraps [transport.ErrUnrelated],
// or nil if there is none. core.Mu must be held.
func (g *Guard) Err() error {
	refusals := g.current()
	if len(refusals) == 0 {
		return nil
	}
	return refusals[len(refusals)-1].err
}
