package cluster

import (
	"bytes"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/vmihailenco/msgpack/v5"
)

// A Variant changes how a benchmark uses a system. The zero value writes byte slices in key order,
// and neither deletes nor watches.
type Variant struct {
	Random  bool // overwrite existing keys in random order
	Aged    bool // delete keys and collect their tombstones before measuring; see [Nodes.Age]
	Structs bool // values are of type [Record]
	Watch   bool // every node watches all keys
	OneCore bool // all nodes together run with GOMAXPROCS=1

	Writers   int    // total number of writers; 0 means one per node
	ValueSize int    // in bytes; 0 means [ValueSize]
	Type      string // one of [DataTypes]; "" means a map
	Store     string // a key of [SyncModes]; "" means no store
}

// A Record is the value type of [Variant.Structs].
type Record struct {
	Seq     int
	Name    string
	Zone    string
	Healthy bool
	Weight  int
	Token   []byte
}

// newRecord converts the result of [Value] to a record, which aliases it.
func newRecord(key string, value []byte) Record {
	seq := Seq(value)
	return Record{Seq: seq, Name: key, Zone: "us-east-1a", Healthy: seq%2 == 0, Weight: seq % 100, Token: value[ValueSize-32:]}
}

// value is the inverse of newRecord. It returns nil if any field is wrong.
func (r Record) value(key string) []byte {
	if r.Seq <= 0 {
		return nil
	}
	value := Value(r.Seq)
	if !reflect.DeepEqual(r, newRecord(key, value)) {
		return nil
	}
	return value
}

// Encode returns a copy of a value in the form that a system without typed values stores.
func (v Variant) Encode(key string, value []byte) []byte {
	if v.Structs {
		return mustMarshal(newRecord(key, value))
	}
	return bytes.Clone(value)
}

// Decode is the inverse of [Variant.Encode]. It returns nil if stored is not a valid encoding.
func (v Variant) Decode(key string, stored []byte) []byte {
	if !v.Structs {
		return stored
	}
	var r Record
	if msgpack.Unmarshal(stored, &r) != nil {
		return nil
	}
	return r.value(key)
}

// A Watch passes a node's changes to a goroutine that decodes and counts them. It stands in for the
// watch of a system that has none of its own. A nil Watch ignores all calls.
type Watch struct {
	changes chan []byte
	stop    chan struct{}
	done    sync.WaitGroup
	count   atomic.Int64
}

// StartWatch starts a watch, or returns nil if the variant has none.
func (v Variant) StartWatch() *Watch {
	if !v.Watch {
		return nil
	}
	w := &Watch{changes: make(chan []byte, 1024), stop: make(chan struct{})}
	w.done.Go(func() {
		for {
			select {
			case stored := <-w.changes:
				if !v.Structs || msgpack.Unmarshal(stored, new(Record)) == nil {
					w.count.Add(1)
				}
			case <-w.stop:
				return
			}
		}
	})
	return w
}

// Notify reports a new encoded value, which must not change afterward.
func (w *Watch) Notify(stored []byte) {
	if w == nil {
		return
	}
	select {
	case w.changes <- stored:
	case <-w.stop:
	}
}

// Count returns the number of changes that the watch has handled.
func (w *Watch) Count() int {
	if w == nil {
		return 0
	}
	return int(w.count.Load())
}

// Close stops the watch.
func (w *Watch) Close() {
	if w != nil {
		close(w.stop)
		w.done.Wait()
	}
}
