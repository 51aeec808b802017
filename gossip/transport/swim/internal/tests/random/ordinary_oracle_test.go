//go:build long

package random

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// This file allows the outcomes under "What can go wrong" in gossip/docs/guarantees.md, and no
// others. It knows the operator's actions and the client's calls. From the nodes, it reads only
// their data and their member lists. No history reaches the limits of the rule for founding a
// cluster, or of the rule that a delete wins; see avoidLimits and ordinary_absence_test.go.

const (
	lostWrite      rule = "lost write"
	lostDelete     rule = "lost delete"
	lostRevocation rule = "lost revocation"
	silentLoss     rule = "silent loss"
	falseLoss      rule = "false report of a loss"
	falseSync      rule = "false sync"
	falseAwait     rule = "false Await"
	falseConfirm   rule = "false Confirm"
	stalledCall    rule = "stalled call"
	failedCall     rule = "failed call"
)

// callTimeout bounds a write, Confirm, or Await within a connected majority.
const callTimeout = 10 * time.Second

// An island is a set of servers that have synced with each other. A server that syncs without
// reaching a synced one founds a new island. It must have stored data, unless all data is lost.
type island struct{ founder *server }

// An entry is what the client has done with one key. It sets each key once.
type entry struct {
	isSettled bool // all servers have agreed since the write
	mayBeLost bool // all servers that showed the key have lost their state
	isExposed bool // a server with the key had an accident since all last agreed; see discard

	// The client follows each delete with a write of a receipt, on the same server. So a cluster
	// that has the receipt has received the delete.
	isDeleted bool
	deleter   *island
	wasUnseen bool // the deleting server did not show the key
}

func receiptOf(key string) string { return "deleted/" + key }

// outcomes is the oracle of a deployment.
type outcomes struct {
	d       *deployment
	entries map[string]*entry
	rows    map[row]*rowWrite
	disks   map[*machine]map[string]string // what each stored machine showed when it last stopped
	main    *island                        // the island of all servers before the current outage

	bothCollected bool // in this outage, each side may have collected what the other has not seen
}

func newOutcomes(d *deployment) *outcomes {
	return &outcomes{d: d, entries: map[string]*entry{}, rows: map[row]*rowWrite{}, disks: map[*machine]map[string]string{}}
}

func (o *outcomes) failf(r rule, format string, args ...any) {
	o.d.history.failf(r, o.d.history.now(), "", format, args...)
}

// peersOf returns the servers in the given phases that s lists as live, and can reach.
func (o *outcomes) peersOf(s *server, phases ...phase) []*server {
	live := s.livePeers()
	return slices.DeleteFunc(o.d.in(phases...), func(peer *server) bool {
		return !slices.Contains(live, peer.machine.name) || !o.d.reaches(s, peer)
	})
}

// onSynced checks that a server has the data from before the outage, and assigns it to an island.
func (o *outcomes) onSynced(s *server) {
	for key, e := range o.entries {
		if e.isSettled && !e.isDeleted && !e.mayBeLost && !s.shows(key) {
			o.failf(falseSync, "Synced of %s returned nil, but it lacks %s", s, key)
		}
	}

	for _, peer := range o.peersOf(s, serving, leaving) {
		if s.island == nil || (peer.island != nil && peer.island == o.main) {
			s.island = peer.island
		}
	}
	if s.island != nil {
		o.d.history.notef("%s is synced, on the island of %s", s, s.island.founder)
		return
	}

	s.island = &island{founder: s}
	o.d.history.notef("%s is synced, and founds an island", s)
}

// onStopped accounts for the state of a server that has stopped, and judges the result of its stop.
func (o *outcomes) onStopped(s *server, how exit, err error) {
	m := s.machine
	isApart := func(other *server) bool { return !o.d.reaches(s, other) || other.island != s.island }
	hasLeft := err == nil && (how == byLeave || how == byDecommission)
	s.left = hasLeft && !slices.ContainsFunc(o.d.in(starting, serving, leaving), isApart)

	o.disks[m] = maps.Collect(s.data.All())
	if m.dir != "" && !m.gone {
		return
	}

	reportsLoss := errors.Is(err, gossip.ErrNotHandedOver) || errors.Is(err, gossip.ErrNotDurable)
	losesDisk := m.dir != "" && how != byDecommission
	o.discard(m, how == byCrash || losesDisk || reportsLoss)
}

// discard accounts for the loss of a stopped machine's state. An accident is a crash, the loss of a
// disk, or a stop that reported a loss. The last copy of a key may be lost only after an accident
// of a machine that had the key, or with a cluster that nothing outlives.
func (o *outcomes) discard(m *machine, isAccident bool) {
	shown := o.disks[m]
	delete(o.disks, m)
	running := o.d.in(starting, serving, leaving)
	survivor := o.survivor()
	for key := range shown {
		e := o.entries[key]
		if e == nil || e.isDeleted || e.mayBeLost {
			continue
		}

		e.isExposed = e.isExposed || isAccident
		if o.hasCopy(running, key) {
			continue
		}
		if !e.isExposed && survivor != nil {
			o.failf(silentLoss, "%s had the last copy of %s, and %s outlives it, but no stop has reported the loss", m.name, key, survivor.name)
		}
		e.mayBeLost = true
	}
}

// survivor returns a machine on which the cluster lives on, or nil if there is none.
func (o *outcomes) survivor() *machine {
	for _, m := range o.d.machines {
		isStaying := m.server != nil && m.server.phase == serving
		if isStaying || (m.hasData && !m.gone) {
			return m
		}
	}
	return nil
}

func (o *outcomes) hasCopy(running []*server, key string) bool {
	for _, s := range running {
		if s.node != nil && s.shows(key) {
			return true
		}
	}
	for _, disk := range o.disks {
		if _, ok := disk[key]; ok {
			return true
		}
	}
	return false
}

func (s *server) shows(key string) bool {
	_, ok := s.data.Get(key)
	return ok
}

func (o *outcomes) onSet(key string) { o.entries[key] = &entry{} }

func (o *outcomes) onDelete(s *server, key string, wasShown bool) {
	e := o.entries[key]
	e.isDeleted = true
	e.deleter = s.island
	e.wasUnseen = !wasShown
}

// onRemoval records that the partition has outlasted Config.RemoveAfter. The two sides no longer
// count each other as members, and must find each other again.
func (o *outcomes) onRemoval() {
	far := o.d.servingOn(true)
	if len(far) == 0 {
		return
	}

	away := &island{founder: far[0]}
	for _, s := range far {
		s.island = away
		s.agreed = false
	}
}

// onBurst records that more than Config.DeadMargin will expire during an outage.
func (o *outcomes) onBurst() { o.bothCollected = true }

// hasMajority reports whether two servers belong to a connected majority of all names that count.
func (o *outcomes) hasMajority(a, b *server) bool {
	isWithA := func(s *server) bool {
		return s != nil && s.phase == serving && s.island == o.main && o.d.reaches(a, s)
	}
	connected, all := 0, 0
	for _, m := range o.d.machines {
		if isWithA(m.server) {
			connected++
		}
		if m.server != nil && !m.server.left {
			all++
		}
	}
	return isWithA(a) && isWithA(b) && 2*connected > all
}

// unreachableFrom returns the names that may still count as voters, but that s cannot reach.
func (o *outcomes) unreachableFrom(s *server) (names []string) {
	for _, m := range o.d.machines {
		if m.server != nil && !m.server.left && (m.server.phase != serving || !o.d.reaches(s, m.server)) {
			names = append(names, m.name)
		}
	}
	return names
}

// A probe is a write of a new key, followed by Confirm, and by Await on another server.
type probe struct {
	key            string
	writer, reader *server
	hadMajority    bool
	unreachable    []string
}

func (o *outcomes) beginProbe(key string, writer, reader *server) probe {
	return probe{key, writer, reader, o.hasMajority(writer, reader), o.unreachableFrom(writer)}
}

// onAwait checks the result of Await. wasShown reports whether the reader then showed the key.
func (o *outcomes) onAwait(p probe, err error, wasShown bool) {
	if err == nil && !wasShown {
		o.failf(falseAwait, "Await on %s returned nil, but it lacked %s from %s", p.reader, p.key, p.writer)
	}
	o.checkStall(p, err)
}

// onConfirm checks the result of Confirm.
func (o *outcomes) onConfirm(p probe, copies gossip.Copies, err error) {
	o.checkStall(p, err)
	if err != nil {
		return
	}

	holders := map[*machine]bool{}
	for _, s := range o.d.servers {
		if s.node != nil && s.shows(p.key) {
			holders[s.machine] = true
		}
	}
	want := int(copies)
	if copies == gossip.Majority {
		want = o.minMembers(p.writer)/2 + 1
	}
	if len(holders) < want {
		o.failf(falseConfirm, "Confirm on %s returned nil with %d copies of %s, want at least %d", p.writer, len(holders), p.key, want)
	}
}

// minMembers returns the number of servers that s must count as members, even if they are cut off.
func (o *outcomes) minMembers(s *server) int {
	if !s.agreed {
		return 1
	}
	return len(slices.DeleteFunc(o.d.in(serving), func(other *server) bool { return !other.agreed }))
}

// checkStall checks that a call of a probe succeeded within a connected majority. One stall is
// allowed: both sides have collected, and a voter is unreachable.
func (o *outcomes) checkStall(p probe, err error) {
	if err == nil || !p.hadMajority || !o.hasMajority(p.writer, p.reader) {
		return
	}

	missesVoter := len(p.unreachable)+len(o.unreachableFrom(p.writer)) > 0
	if o.bothCollected && missesVoter {
		o.d.history.notef("allowed stall from %s to %s: %q", p.writer, p.reader, err)
		return
	}
	o.failf(stalledCall, "from %s to %s, within a connected majority: %q", p.writer, p.reader, err)
}

// disagreement returns a server whose data differs from that of the first, or nil.
func (o *outcomes) disagreement() *server {
	servers := o.d.in(serving)
	first, firstRows := servers[0].lastingData(), servers[0].table.all("")
	for _, s := range servers {
		isEqual := maps.Equal(first, s.lastingData()) && maps.Equal(firstRows, s.table.all(""))
		if !isEqual || len(s.livePeers()) != len(servers)-1 || !s.node.Status().Clean {
			return s
		}
	}
	return nil
}

// lastingData returns the keys in s.data that do not expire.
func (s *server) lastingData() map[string]string {
	data := map[string]string{}
	for _, prefix := range []string{"k", receiptOf("")} {
		maps.Insert(data, s.data.Prefix(prefix))
	}
	return data
}

// endOutage checks the data once all servers agree, and then treats them as one island.
func (o *outcomes) endOutage() {
	servers := o.d.in(serving)
	for _, key := range slices.Sorted(maps.Keys(o.entries)) {
		o.checkEntry(servers[0], key)
	}

	o.main = &island{founder: servers[0]}
	for _, s := range servers {
		s.island = o.main
		s.agreed = true
	}
	for _, e := range o.entries {
		e.isSettled = true
		e.isExposed = false
	}
	clear(o.disks)
	o.bothCollected = false
}

func (o *outcomes) checkEntry(s *server, key string) {
	e := o.entries[key]
	if !e.isDeleted {
		if !e.mayBeLost && !s.shows(key) {
			o.failf(lostWrite, "%s is gone, although a server that had it kept its state", key)
		}
		return
	}

	if s.shows(key) && s.shows(receiptOf(key)) {
		o.failf(lostDelete, "%s is back (unseen by the deleter, on the island of %s: %t)", key, e.deleter.founder, e.wasUnseen)
	}
}
