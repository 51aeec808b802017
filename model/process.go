package model

import (
	"encoding/binary"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// A Process is one run of a node. Unlike a replica, it stays the same if the node is retired and
// continues with a new epoch. In a group, each time that a node joins is a process.
type Process struct {
	Node string
	// ID is opaque, and zero if it is unknown. See [Tx.ProcessID].
	ID [16]byte
}

const processIDLen = len(Process{}.ID)

// inventedMark ends every result of InventProcessID.
const inventedMark = "\xf5inv"

// InventProcessID is only for the engine. It returns a value of [Tx.ProcessID] for a host whose membership has no ID
// for the local process. The value distinguishes the process from others of its node, but membership never lists it;
// see [Process.Matches].
func InventProcessID(firstEpoch uint64, random uint32) (id [16]byte) {
	binary.BigEndian.PutUint64(id[:], firstEpoch) // a PresenceMap prefers the greater ID
	binary.BigEndian.PutUint32(id[8:], random)
	copy(id[12:], inventedMark)
	return id
}

func (p Process) hasInventedID() bool { return string(p.ID[12:]) == inventedMark }

// processMark begins the name of a process. A node's name is valid UTF-8, so it never has this byte.
const processMark = "\xff"

// Name returns the name under which [MemberHost.Standing] answers for p, rather than for its node.
func (p Process) Name() string { return processMark + string(p.ID[:]) + p.Node }

// ParseProcess is only for the engine. It reverses [Process.Name]. The result ok is false for the name of a node.
func ParseProcess(name string) (p Process, ok bool) {
	rest, ok := strings.CutPrefix(name, processMark)
	if !ok || len(rest) < processIDLen {
		return p, false
	}
	copy(p.ID[:], rest)
	p.Node = rest[processIDLen:]
	return p, true
}

// Matches is only for the engine. It reports whether the values of p belong to the process that membership lists
// for its node. Membership and data travel separately, so either can be the first to report a restart. If either ID
// is unknown, or that of p is invented, the node's name has to suffice, and the result is true.
func (p Process) Matches(listed [16]byte) bool {
	var unknown [processIDLen]byte
	canCompare := p.hasID() && !p.hasInventedID() && listed != unknown
	return !canCompare || p.ID == listed
}

// Standing returns the standing of p: [Current], [Unlisted], or [Replaced] if its node is present and h can
// tell processes apart, and otherwise that of its node. See [MemberHost.Standing] for heard, and for
// when it may be called.
func (p Process) Standing(h MemberHost, heard clock.Timestamp) Standing {
	ofNode := h.Standing(p.Node, heard)
	if ofNode != Present || !p.hasID() {
		return ofNode
	}
	ofProcess := h.Standing(p.Name(), heard)
	if ofProcess == Current || ofProcess == Unlisted || ofProcess == Replaced {
		return ofProcess
	}
	return Present // the host took the name for that of an unknown node
}

func (p Process) hasID() bool { return p.ID != [processIDLen]byte{} }

// membership applies the rules that Presence and PresenceMap share: whose values are shown, and which
// node frees them.
type membership struct {
	self SelfHost
	host MemberHost // if nil, every process is present
	// polled means that the host does not report changes. Reads then have to ask it, and Apply must not.
	polled bool

	versions VersionHost // may be nil
	hasID    bool        // the host has set Tx.ProcessID

	// keep is the argument of Presence.OnLoss, or nil. The pointer keeps a Presence comparable.
	keep *func(u *Update, discarded bool) bool
}

// bind connects m to h. Unless m is polled, h calls changed whenever the standing of a node changes.
func (m *membership) bind(h Host, changed func(node string)) error {
	self, ok := h.(SelfHost)
	if !ok {
		return errNoSelf
	}
	m.self = self
	m.versions, _ = h.(VersionHost)
	m.host, _ = h.(MemberHost)
	if s, ok := h.(StandingHost); ok {
		s.OnStanding(changed)
	} else {
		m.polled = m.host != nil
	}
	return nil
}

// begin returns the local process. Call it in each transaction that may write a value.
func (m *membership) begin(tx *Tx) Process {
	p := Process{m.self.Self().Node, tx.ProcessID}
	m.hasID = p.hasID()
	return p
}

// isTrial reports whether the host applies u only to check a quota, and discards it next. The write may be
// rejected, so u must not become a value to restore.
func (m *membership) isTrial(u *Update) bool {
	canTell := m.hasID && m.versions != nil
	return canTell && u.Replica == m.self.Self() && u.Version >= m.versions.Next()
}

func (m *membership) standing(p Process, heard clock.Timestamp) Standing {
	if m.host == nil {
		return Present
	}
	return p.Standing(m.host, heard)
}

// isLocal reports whether the host confirms that p is this process. It may be called in Apply.
func (m *membership) isLocal(p Process) bool {
	return m.hasOwnName(p) && m.standing(p, 0) == Current
}

// isNamesake reports whether the host confirms that p is another process of this node. It may be called in Apply.
func (m *membership) isNamesake(p Process) bool {
	return m.hasOwnName(p) && !m.standing(p, 0).IsPresent()
}

func (m *membership) hasOwnName(p Process) bool {
	return m.host != nil && !m.polled && p.Node == m.self.Self().Node
}

// mustFree reports whether this node has to free the values of p, a process of another node. That can be
// decided only in a write, so if tx is nil, mustFree reports whether any node has to.
func (m *membership) mustFree(tx *Tx, p Process, heard clock.Timestamp) bool {
	standing := m.standing(p, heard)
	switch {
	case standing != Removed && standing != Replaced:
		return false
	case tx == nil:
		return true
	case tx.HasTurn != nil:
		return tx.HasTurn()
	}
	return m.host.First()
}
