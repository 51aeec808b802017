package engine

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// replicaList is replicas, ascending by id.
type replicaList []*replica

func (l replicaList) search(id clock.Replica) (int, bool) {
	return slices.BinarySearchFunc(l, id, func(r *replica, id clock.Replica) int { return r.id.Compare(id) })
}

// add adds a replica, in place of one with its id.
func (l *replicaList) add(r *replica) {
	if i, ok := l.search(r.id); ok {
		(*l)[i] = r
	} else {
		*l = slices.Insert(*l, i, r)
	}
}

func (l *replicaList) remove(r *replica) {
	if i, ok := l.search(r.id); ok {
		*l = slices.Delete(*l, i, i+1)
	}
}

// ofNode returns the lives of a node: a part of the list.
func (l replicaList) ofNode(node string) replicaList {
	from, _ := l.search(clock.Replica{Node: node})
	to := from
	for to < len(l) && l[to].id.Node == node {
		to++
	}
	return l[from:to]
}
