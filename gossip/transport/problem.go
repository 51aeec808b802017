package transport

import "fmt"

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

// ProblemUnrelated means that the node and another one have recently refused to merge, because
// they have the data of unrelated clusters. The node reports it, not the transport.
const ProblemUnrelated ProblemKind = "unrelated"

// ProblemRelease means that a member runs a release that is too old, so the node refuses its
// messages. The node reports it, not the transport.
const ProblemRelease ProblemKind = "release"

// SeedFailure describes a failed attempt to join a cluster through a seed.
type SeedFailure struct {
	// Seed is the seed as it was configured, or "Config.Discover" for the results of that function.
	Seed string
	// Addr is the host:port that was tried. It is empty if the seed did not resolve.
	Addr string
	// Cause is a human-readable reason. Its wording may change.
	Cause string
	// Foreign reports that a node answered, but that the cluster names, keys, or certificates of
	// the two nodes are incompatible, or that their clusters are unrelated; see [ErrUnrelated].
	Foreign bool
}

// String returns the seed, its address, and the cause on one line.
func (f SeedFailure) String() string {
	if f.Addr == "" || f.Addr == f.Seed {
		return f.Seed + ": " + f.Cause
	}
	return fmt.Sprintf("%s (%s): %s", f.Seed, f.Addr, f.Cause)
}
