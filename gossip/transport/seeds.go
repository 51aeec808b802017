package transport

import "fmt"

// Seeker is a [Transport] that finds its cluster by contacting seeds, which are configured
// addresses or DNS names.
type Seeker interface {
	Transport
	// FailedSeeds explains why this node has not found its cluster. It returns one entry for each
	// address that failed in the latest attempt, and one for each name that did not resolve. The
	// result is empty before the first attempt ends, and while the node has live peers.
	FailedSeeds() []SeedFailure
}

// SeedFailure describes a failed attempt to join a cluster through a seed.
type SeedFailure struct {
	// Seed is the seed as it was configured.
	Seed string
	// Addr is the host:port that was tried. It is empty if the seed did not resolve.
	Addr string
	// Cause is a human-readable reason. Its wording may change.
	Cause string
	// Foreign reports that a node answered, but that the cluster names, keys, or certificates of
	// the two nodes are incompatible.
	Foreign bool
}

// String returns the seed, its address, and the cause on one line.
func (f SeedFailure) String() string {
	if f.Addr == "" || f.Addr == f.Seed {
		return f.Seed + ": " + f.Cause
	}
	return fmt.Sprintf("%s (%s): %s", f.Seed, f.Addr, f.Cause)
}
