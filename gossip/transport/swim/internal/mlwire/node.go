package mlwire

import (
	"encoding/hex"
	"math"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// memberlist passes the name of the destination to its transport. These prefixes, which no real
// node name has, let a name carry a hex-encoded value instead.
const (
	incarnationPrefix = "\x00process "
	keyPrefix         = "\x00key "
)

// JoinTarget returns c in the form that Memberlist.Join takes.
func JoinTarget(c meta.Contact) string {
	if c.Incarnation == nil {
		return c.Addr.String()
	}
	return ProcessName(c.Incarnation) + "/" + c.Addr.String()
}

// ProcessName returns a name that stands for one process, which need not be a member.
func ProcessName(incarnation []byte) string {
	return incarnationPrefix + hex.EncodeToString(incarnation)
}

// IncarnationInName returns the incarnation that [ProcessName] encoded in a name, or nil.
func IncarnationInName(name string) []byte {
	return decodeName(name, incarnationPrefix, meta.IncarnationSize)
}

// KeyName returns a name for a process that is not a member, but whose packet key is known.
func KeyName(key []byte) string { return keyPrefix + hex.EncodeToString(key) }

// KeyInName returns the packet key that [KeyName] encoded in a name, or nil.
func KeyInName(name string) []byte { return decodeName(name, keyPrefix, meta.PacketKeySize) }

func decodeName(name, prefix string, size int) []byte {
	digits, ok := strings.CutPrefix(name, prefix)
	if !ok {
		return nil
	}
	b, err := hex.DecodeString(digits)
	if err != nil || len(b) != size {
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
