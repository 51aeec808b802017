package mlwire

import (
	"encoding/hex"
	"math"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// memberlist passes the name of the destination to its transport. No real node name begins with a
// zero byte, so such a name can describe a process that is not a member.
const (
	// CertifiedName stands for any process that has a certificate.
	CertifiedName = "\x00certified"

	// MergeName stands for any process, and marks an exchange that merges clusters on purpose.
	MergeName = "\x00merge"

	incarnationPrefix = "\x00process " // followed by the incarnation in hex
)

// JoinTarget returns c in the form that Memberlist.Join takes.
func JoinTarget(c meta.Contact) string {
	if c.Incarnation == nil {
		return c.Addr.String()
	}
	return ProcessName(c.Incarnation) + "/" + c.Addr.String()
}

// MergeTarget is like [JoinTarget], for an exchange with [MergeName].
func MergeTarget(a netip.AddrPort) string { return MergeName + "/" + a.String() }

// ProcessName returns a name that stands for one process, which need not be a member.
func ProcessName(incarnation []byte) string {
	return incarnationPrefix + hex.EncodeToString(incarnation)
}

// IncarnationInName returns the incarnation that [ProcessName] encoded in a name, or nil.
func IncarnationInName(name string) []byte {
	digits, ok := strings.CutPrefix(name, incarnationPrefix)
	if !ok {
		return nil
	}
	b, err := hex.DecodeString(digits)
	if err != nil || len(b) != meta.IncarnationSize {
		return nil
	}
	return b
}

// MaxSuspicion returns how long memberlist suspects a node at most, in a cluster of the given size.
func MaxSuspicion(nodes, suspicionMult int, probeInterval time.Duration) time.Duration {
	return MinSuspicion(nodes, suspicionMult*memberlist.DefaultLANConfig().SuspicionMaxTimeoutMult, probeInterval)
}

// MinSuspicion returns how long memberlist suspects a node at least before it declares it failed.
func MinSuspicion(nodes, suspicionMult int, probeInterval time.Duration) time.Duration {
	scale := max(1, math.Log10(float64(max(1, nodes))))
	intervals := scale * float64(suspicionMult)
	return time.Duration(intervals * float64(probeInterval))
}
