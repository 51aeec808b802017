package wire

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// writer encodes one message, or only measures it: the same walk does both, so
// that a size cannot differ from the encoding.
type writer struct {
	b       []byte
	size    int  // bytes so far, when measuring
	measure bool // nothing is written to b
	n       int  // elements so far of the innermost array

	prover   Prover
	unsigned []*model.Update // that are to be proved, of the present run, and are not yet
	proofs   [2][]byte       // room for those that updates share
	format   message.Format
	replicas replicaTable
	spaces   table[string]
	hlc      clock.Timestamp // base of the first update of each run
	run      run
}

// run is what an update is written relative to: the update before it.
type run struct {
	space    string // carries on from run to run
	version  clock.Version
	time     clock.Timestamp
	back     bool   // the next time is before, not after: it is the run's first
	proof    []byte // the last one; it carries on, too
	proofBuf int    // of the last one in the writer's proofs
	signed   int    // updates that are proved here
	expanded int    // bytes of all values with proofs in the message so far, and of these
}

// arrayWriter is an array that is being written.
type arrayWriter struct {
	offset int // of its header
	width  int // of its header
	outer  int // elements of the array around it, this one included
}

// begin starts an array of at most limit elements; it counts as one element of
// the array around it. The width of its header depends on limit alone.
func (w *writer) begin(limit int) arrayWriter {
	l := arrayWriter{offset: len(w.b), width: arraySize(limit), outer: w.n + 1}
	if w.measure {
		w.size += l.width
	} else {
		w.b = append(w.b, make([]byte, l.width)...)
	}
	w.n = 0
	return l
}

// end closes the array that begin started.
func (w *writer) end(l arrayWriter) {
	if !w.measure {
		putArray(w.b[l.offset:l.offset+l.width], w.n)
	}
	w.n = l.outer
}

func (w *writer) uint(v uint64) {
	w.n++
	if w.measure {
		w.size += uintSize(v)
	} else {
		w.b = appendUint(w.b, v)
	}
}

// uint32 takes 5 bytes whatever v is.
func (w *writer) uint32(v uint32) {
	w.n++
	if w.measure {
		w.size += 5
	} else {
		w.b = appendUint32(w.b, v)
	}
}

func (w *writer) int(v int64) {
	w.n++
	if w.measure {
		w.size += intSize(v)
	} else {
		w.b = appendInt(w.b, v)
	}
}

func (w *writer) float(v float64) {
	w.n++
	if w.measure {
		w.size += maxUint
	} else {
		w.b = binary.BigEndian.AppendUint64(append(w.b, codeFloat64), math.Float64bits(v))
	}
}

func (w *writer) null() { w.code(codeNil) }

func (w *writer) bool(v bool) {
	if v {
		w.code(codeTrue)
	} else {
		w.code(codeFalse)
	}
}

func (w *writer) code(c byte) {
	w.n++
	if w.measure {
		w.size++
	} else {
		w.b = append(w.b, c)
	}
}

func (w *writer) str(s string) {
	w.n++
	if w.measure {
		w.size += strSize(len(s))
	} else {
		w.b = appendStr(w.b, s)
	}
}

func (w *writer) bin(v []byte) {
	w.n++
	if w.measure {
		w.size += binSize(len(v))
	} else {
		w.b = appendBin(w.b, v)
	}
}

// valueWithProof writes a value, and so many bytes of the proof, which need not be there when measuring.
func (w *writer) valueWithProof(value, proof []byte, size int) {
	w.n++
	if w.measure {
		w.size += binSize(len(value) + size)
	} else {
		w.b = append(appendLen(w.b, codeBin8, len(value)+size), value...)
		w.b = append(w.b, proof[:size]...)
	}
}

func (w *writer) hash(h message.Hash) {
	v := h.Bytes()
	w.bin(v[:])
}

// replica writes a reference, after 0 the definition: 1 or 3 elements.
func (w *writer) replica(r clock.Replica) {
	if i := w.replicas.ref(r); i > 0 {
		w.uint(uint64(i))
		return
	}
	w.define(r)
}

// define writes a replica that was not written before. Epochs are relative to
// the sender's.
func (w *writer) define(r clock.Replica) {
	w.uint(0)
	w.str(r.Node)
	w.int(int64(r.Epoch - w.replicas.self.Epoch))
}

// space writes a reference, after 0 the name: 1 or 2 elements.
func (w *writer) space(s string) {
	i := w.spaces.ref(s)
	w.uint(uint64(i))
	if i == 0 {
		w.str(s)
	}
}

// maxLinearSearch is how many keys a table searches one by one.
const maxLinearSearch = 8

// table numbers the names of one message: a name is written where it is used
// first, and referred to by its number, from 1, from then on.
type table[K comparable] struct {
	keys  []K
	index map[K]int // the number of every key; nil while there are few
}

// ref returns the number of k, or 0 when it is new; then it has the next number.
func (t *table[K]) ref(k K) int {
	if t.index == nil {
		for i := range t.keys {
			if t.keys[i] == k {
				return i + 1
			}
		}
	} else if i, ok := t.index[k]; ok {
		return i
	}
	t.keys = append(t.keys, k)
	switch {
	case t.index != nil:
		t.index[k] = len(t.keys)
	case len(t.keys) > maxLinearSearch:
		t.index = make(map[K]int, 2*len(t.keys))
		for i, k := range t.keys {
			t.index[k] = i + 1
		}
	}
	return 0
}

// truncate forgets all but the first n keys.
func (t *table[K]) truncate(n int) {
	if t.index != nil {
		for _, k := range t.keys[n:] {
			delete(t.index, k)
		}
	}
	t.keys = t.keys[:n]
}

// replicaTable numbers the replicas of one message: the sender, then those of the
// digest, which are in order already and need no table, then others.
type replicaTable struct {
	self      clock.Replica
	digest    []message.DigestEntry // all but self are numbered in this order
	selfIndex int                   // index of self in digest, its length if it is not there
	others    table[clock.Replica]
}

// ref is table.ref.
func (t *replicaTable) ref(r clock.Replica) int {
	if r == t.self {
		return 1
	}
	if i, ok := slices.BinarySearchFunc(t.digest, r, compareEntry); ok {
		if i > t.selfIndex {
			i--
		}
		return i + 2
	}
	n := t.others.ref(r)
	if n == 0 {
		return 0
	}
	if t.selfIndex < len(t.digest) {
		n--
	}
	return n + 1 + len(t.digest)
}

func compareEntry(e message.DigestEntry, r clock.Replica) int { return e.Replica.Compare(r) }
