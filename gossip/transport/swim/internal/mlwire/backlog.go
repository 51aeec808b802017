package mlwire

import (
	"reflect"
	"sync"

	"github.com/hashicorp/memberlist"
)

// A Backlog is memberlist's queue of news to gossip, which has at most one message for each member.
// It is safe for concurrent use.
type Backlog struct {
	mu     *sync.Mutex   // the queue's lock
	byName reflect.Value // the queue's map of messages
	tree   reflect.Value // the queue's B-tree of the same messages
	remove reflect.Value // the tree's Delete method
}

// BacklogOf returns the backlog of m. If the program's version of memberlist has another layout,
// Withdraw does nothing, which only costs traffic.
func BacklogOf(m *memberlist.Memberlist) Backlog {
	queue := queueOf(m)
	if queue == nil {
		return Backlog{}
	}
	q := reflect.ValueOf(queue).Elem()
	mu := q.FieldByName("mu")
	byName := q.FieldByName("tm")
	tree := q.FieldByName("tq")
	if !mu.IsValid() || mu.Type() != reflect.TypeFor[sync.Mutex]() || tree.Kind() != reflect.Pointer ||
		byName.Kind() != reflect.Map || byName.Type().Key() != reflect.TypeFor[string]() {
		return Backlog{}
	}
	del, ok := tree.Type().MethodByName("Delete")
	if !ok || del.Type.NumIn() != 2 || !byName.Type().Elem().AssignableTo(del.Type.In(1)) {
		return Backlog{}
	}
	writable := func(v reflect.Value) reflect.Value { return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem() }
	return Backlog{mu: field[sync.Mutex](q, "mu"), byName: writable(byName), tree: writable(tree), remove: del.Func}
}

// Withdraw removes the message about another member, if there is one.
func (b Backlog) Withdraw(name string) {
	if b.mu == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	key := reflect.ValueOf(name)
	if msg := b.byName.MapIndex(key); msg.IsValid() {
		b.remove.Call([]reflect.Value{b.tree, msg})
		b.byName.SetMapIndex(key, reflect.Value{})
	}
}

// queueOf returns the queue of m, or nil if memberlist has another layout.
func queueOf(m *memberlist.Memberlist) *memberlist.TransmitLimitedQueue {
	list := reflect.ValueOf(m).Elem()
	if f, _ := list.Type().FieldByName("broadcasts"); f.Type != reflect.TypeFor[*memberlist.TransmitLimitedQueue]() {
		return nil
	}
	return *field[*memberlist.TransmitLimitedQueue](list, "broadcasts")
}

// ProtectBacklog keeps the queue of m from losing news. Call it right after m is created.
//
// The queue restarts its message IDs whenever it is empty, even in the middle of replacing or sending a
// message. Two messages of equal length can then get the same ID, and one overwrites the other. A
// placeholder that is never sent keeps the queue from becoming empty.
func ProtectBacklog(m *memberlist.Memberlist) {
	if queue := queueOf(m); queue != nil {
		queue.QueueBroadcast(placeholder{})
	}
}

// placeholder is a memberlist.UniqueBroadcast that fits in no packet.
type placeholder struct{}

var oversized [1 << 16]byte

func (placeholder) Message() []byte                       { return oversized[:] }
func (placeholder) Invalidates(memberlist.Broadcast) bool { return false }
func (placeholder) Finished()                             {}
func (placeholder) UniqueBroadcast()                      {}
