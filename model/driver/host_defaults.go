package driver

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// HostDefaults has the methods of a [Host] that knows of no cluster and no earlier incarnations. A
// small host embeds it, and defines RLock, RUnlock, Write, Watch, Self, and Next itself.
//
// A wrapper embeds the host that it wraps instead. If it embeds both, and the defaults would hide
// methods of that host, HostDefaults also hides the six methods above. The compiler then reports
// that the wrapper does not implement Host, unless it overrides all six.
type HostDefaults struct{ requiredMethods }

// requiredMethods has a field for each method without a default. At any depth of embedding, a field
// hides a deeper method with its name, and conflicts with one that is equally deep.
type requiredMethods struct{ RLock, RUnlock, Write, Watch, Self, Next struct{} }

// Lineage returns next, so each incarnation is a lineage of its own.
func (HostDefaults) Lineage(next clock.Dot) clock.Dot { return next }

// HasSeen returns false.
func (HostDefaults) HasSeen(clock.Dot) bool { return false }

// AwaitSynced returns true at once.
func (HostDefaults) AwaitSynced(context.Context) bool { return true }

// Standing returns [Present].
func (HostDefaults) Standing(string, clock.Timestamp) Standing { return Present }

// OnStanding does nothing. A host that overrides Standing must override OnStanding too.
func (HostDefaults) OnStanding(func(node string)) {}

// First returns true.
func (HostDefaults) First() bool { return true }

// Attached returns nil, so a model.Map assumes that it is part of another model.
func (HostDefaults) Attached() Model { return nil }

// DeferExpiry returns nil.
func (HostDefaults) DeferExpiry() ExpiryClock { return nil }

// Seed returns 0.
func (HostDefaults) Seed() uint64 { return 0 }

// Undecodable does nothing.
func (HostDefaults) Undecodable(*Update, error) {}
