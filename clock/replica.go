package clock

import (
	"cmp"
	"strconv"
	"strings"
	"unsafe"
)

// Replica identifies one incarnation of a node. It corresponds to a participant in section 3 of the
// Scuttlebutt paper. A restarted node is a new replica with the same name and a larger epoch. The
// zero value identifies no replica.
type Replica struct {
	// Node is the node's name, which is stable across restarts.
	Node string
	// Epoch identifies the incarnation. It is the node's start time in Unix milliseconds, unless a
	// larger value was needed.
	Epoch uint64
}

// Compare returns -1, 0, or +1 as r sorts before, with, or after o. Replicas sort by node name and
// then by epoch.
func (r Replica) Compare(o Replica) int {
	if c := strings.Compare(r.Node, o.Node); c != 0 {
		return c
	}
	return cmp.Compare(r.Epoch, o.Epoch)
}

// String returns r in the form "node/epoch".
func (r Replica) String() string {
	return r.Node + "/" + strconv.FormatUint(r.Epoch, 10)
}

// Version is the sequence number of an update within its replica. Versions start at 1 and have no
// gaps; all spaces share one sequence. Zero means no updates.
type Version uint64

// Dot identifies one update permanently and across the whole cluster.
type Dot struct {
	Replica Replica // replica that wrote the update
	Version Version // sequence number within Replica
}

// Compare returns -1, 0, or +1 as d sorts before, with, or after o. Dots sort by replica and then
// by version.
func (d Dot) Compare(o Dot) int {
	if c := d.Replica.Compare(o.Replica); c != 0 {
		return c
	}
	return cmp.Compare(d.Version, o.Version)
}

// String returns d in the form "node/epoch:version".
func (d Dot) String() string {
	return d.Replica.String() + ":" + strconv.FormatUint(uint64(d.Version), 10)
}

// Dots is an immutable list of dots. The zero value is an empty list and is the size of a pointer.
type Dots struct {
	// List is exported only so that encoding/json can save the dots, in the form
	// {"Dots":[{"Replica":"a/1","Version":3}]}. Use the methods instead.
	List dotsRef `json:"Dots,omitzero"`
}

// dotsRef has the JSON methods of Dots. On Dots itself, they would hide the other fields of a
// struct that embeds it.
type dotsRef struct {
	list *dotList // may be nil if empty
}

// dotList must have the same layout as depList in package model, which keeps an update's shared
// proofs in the second field. That saves a pointer in every update.
type dotList struct {
	dots []Dot
	_    unsafe.Pointer
}

// NewDots returns a list of the given dots, in the same order. It takes ownership of the slice.
func NewDots(dots []Dot) Dots {
	if len(dots) == 0 {
		return Dots{}
	}
	return Dots{dotsRef{&dotList{dots: dots}}}
}

// Len returns the number of dots.
func (d Dots) Len() int { return len(d.All()) }

// All returns the dots, or nil if there are none. The caller must not modify the slice.
func (d Dots) All() []Dot {
	if d.List.list == nil {
		return nil
	}
	return d.List.list.dots
}
