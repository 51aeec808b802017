package spec

import (
	"math/bits"
)

const (
	nodes  = 3
	maxOps = 5
)

// set is a set of updates. An update is identified by its timestamp, which is its bit number. The
// timestamps of a replica increase, so a version vector is the set of the updates that it covers.
type set uint8

func (s set) covers(t set) bool { return t&^s == 0 }

// latest returns the update of s that wins, or the empty set if s is empty.
func (s set) latest() set { return set(uint(1) << bits.Len8(uint8(s)) >> 1) }

// upTo returns the updates of s that are not later than the single update u.
func (s set) upTo(u set) set { return s & (u | (u - 1)) }

// group is a set of nodes.
type group uint8

const everyone group = 1<<nodes - 1

func (g group) has(i int) bool   { return g>>i&1 != 0 }
func (g group) isMajority() bool { return 2*bits.OnesCount8(uint8(g)) > nodes }

// node is the state of one node, which is also one replica.
type node struct {
	wrote        set   // the updates of this replica
	vector       set   // V
	accounted    set   // A
	retained     set   // at most one update, because there is one key
	floor        set   // a hole in here may be a collected tombstone
	horizon      set   // the part of H above V
	replaced     set   // holes above A whose superseder this node can name
	declaredDead set   // updates above A that a peer has declared dead
	surveyed     group // the peers that the current survey has joined
	overdue      set   // the horizon when that survey began
	debt         set   // updates that V covers, but whose effects this node may lack
	needsResync  bool
	openEnded    bool // the resync has a reason that no account can remove
	collecting   bool // this node has heard that something was collected

	erased set // ghost: the values erased by the deletes that this node has applied
}

func (n *node) clean() bool { return n.horizon == 0 && !n.needsResync }

// dead returns the updates that n can prove to be dead.
func (n *node) dead() set {
	if !n.collecting {
		return 0
	}
	return (n.accounted | n.declaredDead) &^ n.retained
}

// account returns the updates for which n vouches in a resync. It has applied its own deletes.
func (n *node) account() set { return n.accounted | n.wrote }

// unexplained returns the holes above A whose superseder n cannot name.
func (n *node) unexplained() set { return n.vector &^ (n.account() | n.retained | n.replaced) }

// requireResync makes n need a resync, and restarts its survey.
func (n *node) requireResync() { n.needsResync, n.surveyed, n.overdue = true, 0, 0 }

// raiseFloor raises the floors of n.
func (n *node) raiseFloor(floor set) {
	n.floor |= floor
	n.collecting = n.collecting || floor != 0
}

// state is the whole system. No step bases a decision on a ghost field; only the properties do.
type state struct {
	node    [nodes]node
	deletes set         // the updates that are tombstones
	erases  [maxOps]set // ghost: for each delete, the values that its author's vector covered
}

// written returns all updates so far.
func (s *state) written() (all set) {
	for i := range s.node {
		all |= s.node[i].wrote
	}
	return all
}

// replicaOf returns all updates of the replica that wrote the single update u, if there is one.
func (s *state) replicaOf(u set) set {
	for i := range s.node {
		if wrote := s.node[i].wrote; wrote&u != 0 {
			return wrote
		}
	}
	return 0
}

// erasedBy returns the values that the authors of the deletes among these updates had seen.
func (s *state) erasedBy(updates set) (values set) {
	for t, seen := range s.erases {
		if updates>>t&1 != 0 {
			values |= seen
		}
	}
	return values
}

// apply gives an update, if there is one, to n's last-writer-wins register. It reports whether n
// retains the update.
func (s *state) apply(n *node, u set) bool {
	if u == 0 {
		return false
	}
	both := n.retained | u
	n.retained = both.latest()
	n.replaced = (n.replaced | both) &^ n.retained
	n.erased |= s.erasedBy(u)
	return n.retained == u
}

// write makes node i write or delete the key with the timestamp t.
func (s *state) write(i, t int, tombstone bool) {
	n, u := &s.node[i], set(1)<<t
	if tombstone {
		s.erases[t] = n.vector &^ s.deletes
		s.deletes |= u
	}
	n.wrote |= u
	n.vector |= u
	s.apply(n, u)
}

// applyBatch makes node i apply a batch from node j: the given updates that j retains, and a hole
// for each of the others. All holes are open.
func (s *state) applyBatch(i, j int, batch set) {
	n, p := &s.node[i], &s.node[j]
	batch &^= n.vector
	for r := range s.node {
		floor, part := p.floor&s.node[r].wrote, batch&s.node[r].wrote
		n.collecting = n.collecting || part != 0 && floor != 0
		if part&^p.retained == 0 {
			continue
		}
		n.horizon |= p.vector | p.horizon
		if !n.vector.covers(floor) {
			n.requireResync()
			n.raiseFloor(floor)
		}
	}
	n.vector |= batch
	n.horizon &^= n.vector
	n.debt |= p.debt & batch &^ p.retained
	s.apply(n, batch&p.retained)
}

// fetch is the first stage of a resync of node i with node j.
func (s *state) fetch(i, j int) { s.applyBatch(i, j, s.node[j].vector) }

// join is the rest of that resync. Node i must cover the vector of node j.
func (s *state) join(i, j int) {
	n, p := &s.node[i], &s.node[j]
	wasClean, adopts := n.clean(), p.clean()
	settles := adopts && (p.vector | n.accounted | n.retained | n.replaced).covers(n.vector)
	mine, theirs := n.retained&p.vector&^p.retained, p.retained&^n.retained
	dead, refused := mine&p.dead(), theirs&n.dead()
	disputed := s.replicaOf(refused & n.debt)

	// Each node applies the updates that only the other retains, unless it knows that they are
	// dead.
	if s.apply(p, mine&^dead) && !wasClean && p.collecting {
		p.requireResync()
	}
	if s.apply(n, theirs&^refused) && !adopts && n.collecting {
		n.requireResync()
	}
	n.raiseFloor(p.floor)

	// A dead tombstone goes only if A is about to cover what it has superseded. Only a clean peer
	// guarantees that.
	n.needsResync = n.needsResync || dead != 0
	if dead &= n.retained; !adopts {
		dead &^= s.deletes
		n.declaredDead |= dead
	}
	n.retained &^= dead
	n.collecting = n.collecting || dead != 0

	// The node inherits the debt for the holes that it cannot explain, and the peer repays the
	// rest. A peer repays nothing of a replica if it retains an owed update that the node has
	// refused.
	n.debt |= p.debt & n.unexplained()
	n.debt &^= p.account() &^ p.debt &^ disputed
	n.accounted |= p.account()

	if settles {
		n.horizon = 0
	}
	isInformed := n.account().covers(n.floor)
	if settles || (isInformed && !n.openEnded) {
		n.needsResync = false
	}
	if n.surveyed == 0 {
		n.overdue = n.horizon
	}
	n.surveyed |= 1 << j
}

// conclude ends the survey of node i, which has joined all of these members. The node stops waiting
// for the updates of other replicas, unless it heard of them after the survey began. It records a
// debt if its account does not cover their floors, or if it stops waiting without a majority.
func (s *state) conclude(i int, members group) {
	n := &s.node[i]
	if members == 1<<i && n.surveyed == 0 {
		n.overdue = n.horizon // the survey of a node that is alone begins now
	}

	var absent, abandoned, owed set
	for r := range s.node {
		if members.has(r) {
			continue
		}

		wrote := s.node[r].wrote
		absent |= wrote
		if n.overdue.covers(n.horizon & wrote) {
			abandoned |= n.horizon & wrote
		}
		if n.needsResync && !n.accounted.covers(n.floor&n.vector&wrote) {
			owed |= n.vector & wrote &^ n.accounted
		}
	}

	if owed != 0 || (abandoned != 0 && !members.isMajority()) {
		n.debt |= owed | n.unexplained()&absent
	}
	n.horizon &^= abandoned
	n.needsResync, n.surveyed, n.overdue = false, 0, 0
}

// agree reports whether these members are all clean and have the vector of node i.
func (s *state) agree(i int, members group) bool {
	for j := range s.node {
		if p := &s.node[j]; members.has(j) && (!p.clean() || p.vector != s.node[i].vector) {
			return false
		}
	}
	return true
}

// collect makes node i drop its tombstone. Each member collects in a step of its own.
func (s *state) collect(i int) {
	n := &s.node[i]
	for r := range s.node {
		if wrote := s.node[r].wrote; wrote&n.retained != 0 {
			n.raiseFloor(wrote.upTo(n.retained))
		}
	}
	n.retained = 0
}

// design selects the bounds of the model, and the safeguards to leave out.
type design struct {
	ops          int  // the number of writes and deletes
	extraResyncs bool // a node that knows of a collection may need a resync at any time
	cutBatches   bool // a batch may end before the last update that its sender knows of the replica

	noAccounted bool // only a clean node can tell that an update is dead
	noDebts     bool // a survey forgets the deletes for which no member has accounted
	noMajority  bool // any group of members may collect
}

// advanceAccounted ends each step. It advances A to V on the clean nodes.
func (d design) advanceAccounted(s *state) {
	for i := range s.node {
		n := &s.node[i]
		if n.clean() {
			n.accounted, n.surveyed, n.overdue = n.vector, 0, 0
		} else if d.noAccounted {
			n.accounted, n.declaredDead = 0, 0
		}
		if d.noDebts {
			n.debt = 0
		}
		n.openEnded = n.openEnded && n.needsResync
		n.replaced &^= n.accounted
		n.declaredDead &^= n.accounted
		n.overdue &= n.horizon
	}
}

// step is one atomic action of a node.
type step struct {
	action  action
	node    int
	peer    int   // applyBatch, fetch, join
	batch   set   // applyBatch
	time    int   // write, remove
	members group // conclude, collect
}

type action uint8

const (
	write action = iota
	remove
	applyBatch
	fetch
	join
	requireResync
	conclude
	collect
)

// do returns the state after a step.
func (d design) do(s state, st step) state {
	switch st.action {
	case write, remove:
		s.write(st.node, st.time, st.action == remove)
	case applyBatch:
		s.applyBatch(st.node, st.peer, st.batch)
	case fetch:
		s.fetch(st.node, st.peer)
	case join:
		s.join(st.node, st.peer)
	case requireResync:
		s.node[st.node].requireResync()
		s.node[st.node].openEnded = true
	case conclude:
		s.conclude(st.node, st.members)
	case collect:
		s.collect(st.node)
	}
	d.advanceAccounted(&s)
	return s
}

// steps appends the steps that are enabled in s. There is no network and no timer: a node may talk
// to any peer and regard any group as the members, which covers every partition and timeout.
func (d design) steps(all []step, s *state) []step {
	for i := range s.node {
		n := &s.node[i]
		// A node may use any free timestamp that is later than all the updates that it knows.
		for t := bits.Len8(uint8(n.vector)); t < d.ops; t++ {
			if s.written()>>t&1 == 0 {
				all = append(all, step{action: write, node: i, time: t}, step{action: remove, node: i, time: t})
			}
		}
		for j := range s.node {
			switch news := s.node[j].vector &^ n.vector; {
			case j == i:
			case news == 0:
				all = append(all, step{action: join, node: i, peer: j})
			default:
				all = append(all, step{action: fetch, node: i, peer: j})
				for r := range s.node {
					for batch := news & s.node[r].wrote; batch != 0; batch &^= batch.latest() {
						all = append(all, step{action: applyBatch, node: i, peer: j, batch: batch})
						if !d.cutBatches {
							break
						}
					}
				}
			}
		}
		if d.extraResyncs && n.collecting {
			all = append(all, step{action: requireResync, node: i})
		}
		for members := range everyone + 1 {
			if !members.has(i) {
				continue
			}
			if !n.clean() && members&^n.surveyed == 1<<i {
				all = append(all, step{action: conclude, node: i, members: members})
			}
			if n.retained&s.deletes != 0 && s.agree(i, members) && (members.isMajority() || d.noMajority) {
				all = append(all, step{action: collect, node: i, members: members})
			}
		}
	}
	return all
}
