package mlwire

import (
	"net"
	"reflect"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// memberlist keeps one entry for each name, and has no API to assign an entry to another process. The
// functions in this file access its unexported fields instead. If a version of memberlist lacks those
// fields, the functions do nothing, and a process replaces its predecessor only after the predecessor
// is known to have left or failed.

// field returns a pointer to the named field of a struct, or nil if it has no such field of type T.
func field[T any](v reflect.Value, name string) *T {
	if v.Kind() != reflect.Struct {
		return nil
	}
	f := v.FieldByName(name)
	if !f.IsValid() || !f.CanAddr() || f.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(f.Addr().UnsafePointer())
}

// entry returns memberlist's entry for a name, or the zero Value. The caller holds memberlist's lock.
func entry(m *memberlist.Memberlist, name string) reflect.Value {
	nodes := reflect.ValueOf(m).Elem().FieldByName("nodeMap")
	if nodes.Kind() != reflect.Map || nodes.Type().Key() != reflect.TypeFor[string]() {
		return reflect.Value{}
	}
	return reflect.Indirect(nodes.MapIndex(reflect.ValueOf(name)))
}

// OwnRevision returns the counter from which memberlist takes the revisions of its own node.
func OwnRevision(m *memberlist.Memberlist) *atomic.Uint32 {
	if counter := field[atomic.Uint32](reflect.ValueOf(m).Elem(), "incarnation"); counter != nil {
		return counter
	}
	return new(atomic.Uint32)
}

// Revision returns the revision of memberlist's entry for a name, or 0 if it is unknown. It must be
// called from a delegate, while memberlist's lock is held.
func Revision(m *memberlist.Memberlist, name string) uint32 {
	if revision := field[uint32](entry(m, name), "Incarnation"); revision != nil {
		return *revision
	}
	return 0
}

// Vacate makes memberlist accept the announcement of n, whatever the address, state, and revision of
// its entry for that name. It must be called from NotifyAlive, while memberlist's lock is held, so
// that the announcement is applied before anything else can see the entry.
func Vacate(m *memberlist.Memberlist, n *memberlist.Node) {
	e := entry(m, n.Name)
	ip, port, revision := field[net.IP](e, "Addr"), field[uint16](e, "Port"), field[uint32](e, "Incarnation")
	if ip != nil && port != nil && revision != nil {
		*ip, *port, *revision = n.Addr, n.Port, 0
	}
}

// Restore makes memberlist's entry for a name alive again, with the given revision, and reports whether
// it could. It must be called from NotifyLeave, while memberlist's lock is held.
func Restore(m *memberlist.Memberlist, name string, revision uint32) bool {
	e := entry(m, name)
	state, current := field[memberlist.NodeStateType](e, "State"), field[uint32](e, "Incarnation")
	if state == nil || current == nil {
		return false
	}
	*state, *current = memberlist.StateAlive, revision
	return true
}
