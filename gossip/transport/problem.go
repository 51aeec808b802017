package transport

// Diagnoser is a [Transport] that reports the faults that keep its node from working with its cluster.
type Diagnoser interface {
	Transport
	// Problems returns the current problems, sorted by kind. A problem is listed until its cause ends.
	// Normal events, such as the restart of a peer, are not problems. The transport also logs its
	// problems. The caller owns the slice.
	Problems() []Problem
}

// A Problem is a lasting fault that needs an operator's attention.
type Problem struct {
	// Kind classifies the problem. Later releases may add kinds.
	Kind ProblemKind
	// Addr is the host:port that the problem is about, or the seed if it did not resolve.
	Addr string
	// Text describes the problem on one line, including the address and the cause. Its wording may
	// change.
	Text string
}

// String returns p.Text.
func (p Problem) String() string { return p.Text }

// A ProblemKind classifies a [Problem].
type ProblemKind string

// The kinds of problems. See gossip/docs/monitoring.md for when each is reported.
const (
	// ProblemAlone means that the node has no live peer, and cannot join through a seed.
	ProblemAlone ProblemKind = "alone"
	// ProblemIsolated means that the node has no live peer and at least one member has failed, but
	// no seed is failing.
	ProblemIsolated ProblemKind = "isolated"
	// ProblemLink means that a member is running, but that the node cannot connect to the address that
	// the member advertises.
	ProblemLink ProblemKind = "link"
	// ProblemLoopback means that the node advertises a loopback address to other machines.
	ProblemLoopback ProblemKind = "loopback"
	// ProblemName means that another process has the node's name.
	ProblemName ProblemKind = "name"
	// ProblemRefill means that the node has lost its stored state, and finds no member that has the data.
	// The node reports it, not the transport.
	ProblemRefill ProblemKind = "refill"
	// ProblemSeed means that the node has peers, but that one of its seeds does not answer.
	ProblemSeed ProblemKind = "seed"
	// ProblemSource means that the node cannot catch up, because the nodes that have the data are gone.
	// The node reports it, not the transport.
	ProblemSource ProblemKind = "source"
)

// ProblemLimit means that the node has used at least 80% of a limit that a cluster can reach as it ages.
// The node reports it, not the transport.
const ProblemLimit ProblemKind = "limit"

// ProblemIncomplete means that the node refuses other nodes' updates, because it has no room for
// further spaces or replicas. The node reports it, not the transport.
const ProblemIncomplete ProblemKind = "incomplete"
