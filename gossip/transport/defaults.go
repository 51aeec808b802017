package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
)

// Defaults implements every method of [Transport] except Send, Receive, Members, and Close, for a
// transport that has no links, calls, seeds, zones, keys, or certificates. Embed it in a new
// transport, and override the methods of the features that the transport has:
//
//	type radio struct {
//		transport.Defaults
//		// ...
//	}
//
// A wrapper must not embed Defaults, which would turn off the features of the wrapped transport.
// It embeds that [Transport] instead.
type Defaults struct{}

func unsupported(feature string) error {
	return fmt.Errorf("the transport does not support %s: %w", feature, errors.ErrUnsupported)
}

// Link does nothing.
func (Defaults) Link([]string) {}

// Links returns buf unchanged.
func (Defaults) Links(buf []Link) []Link { return buf }

// Changed returns nil, so the node spreads updates only in gossip rounds.
func (Defaults) Changed() <-chan struct{} { return nil }

// Unreached returns nil.
func (Defaults) Unreached() []string { return nil }

// SetHeaderFunc does nothing.
func (Defaults) SetHeaderFunc(HeaderFunc) {}

// Call returns an error that wraps [errors.ErrUnsupported], so the node can call only itself.
func (Defaults) Call(context.Context, string) (net.Conn, error) { return nil, unsupported("calls") }

// HandleCalls does nothing.
func (Defaults) HandleCalls(func(member string, conn net.Conn)) {}

// AwaitSeeds returns nil, so the node waits for no seeds.
func (Defaults) AwaitSeeds(context.Context) <-chan struct{} { return nil }

// MissesSeeds returns false.
func (Defaults) MissesSeeds() bool { return false }

// MissingSeeds returns nil.
func (Defaults) MissingSeeds() []string { return nil }

// FailedSeeds returns nil.
func (Defaults) FailedSeeds() []SeedFailure { return nil }

// CheckFounding returns [errors.ErrUnsupported], so a new node does not found a cluster while a
// seed is missing.
func (Defaults) CheckFounding() error { return errors.ErrUnsupported }

// AwaitsHolder returns false.
func (Defaults) AwaitsHolder() bool { return false }

// Join returns an error that wraps [errors.ErrUnsupported].
func (Defaults) Join(context.Context, ...string) (int, error) { return 0, unsupported("joining") }

// SetGuard does nothing, so the node merges with every member that the transport lists.
func (Defaults) SetGuard(Guard) {}

// CheckMembers returns nil.
func (Defaults) CheckMembers(context.Context) error { return nil }

// SetZone returns an error that wraps [errors.ErrUnsupported], so a node with a zone fails to
// start.
func (Defaults) SetZone(string) error { return unsupported("zones") }

// MarkReady does nothing.
func (Defaults) MarkReady() {}

// Rename returns an error that wraps [errors.ErrUnsupported].
func (Defaults) Rename(context.Context, string) (Transport, error) {
	return nil, unsupported("renaming")
}

// SetKeys returns an error that wraps [errors.ErrUnsupported].
func (Defaults) SetKeys([][]byte) error { return unsupported("encryption keys") }

// MemberTLS returns nil.
func (Defaults) MemberTLS() *tls.Config { return nil }

// Problems returns nil.
func (Defaults) Problems() []Problem { return nil }

// Counters returns nil.
func (Defaults) Counters() map[string]uint64 { return nil }

// Err returns nil.
func (Defaults) Err() error { return nil }
