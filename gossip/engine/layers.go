package engine

import (
	"cmp"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/confirm"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// state is the replicated state: the log and the vectors of each replica, and the spaces with their
// models. It knows nothing about peers. An update is in the log, in its model, in the counts, and in
// the state hash, or in none of them.
type state struct {
	cfg       *Config
	time      *timekeeper
	hasher    *updates.Hasher
	stats     *Stats
	onRelease func(*replica) // called when a replica is forgotten

	self        clock.Replica
	replicas    map[clock.Replica]*replica
	order       replicaList                // all replicas
	pruned      replicaList                // those that have vanished, and are not forgotten yet
	lagging     replicaList                // those that are behind their horizon, and some that were
	future      replicaList                // those whose next update may be held because its timestamp is too far ahead
	futureSince time.Time                  // since when such an update has been held, or zero
	namesSeen   uint64                     // grows with each replica, peer and retirement that is new
	lastLookup  *replica                   // of the latest lookup
	behind      int                        // replicas whose vector is below their horizon; 0 means clean (R4)
	raised      map[*replica]clock.Version // what open holes raised H to since the latest resync began; nil: nobody asks
	horizonBase *vector.Vector             // H is at least this, whatever replicas and raised say; nil: they say all
	era         uint64                     // grows when updates are taken back: only then does the vector fall
	changes     uint64                     // grows with every change of the vector
	digest      *vector.Vector             // what snapshot returned last
	held        []DigestEntry              // its entries that are held
	changed     []*replica                 // which may have other entries now

	heads        map[clock.Replica]clock.Version // of replicas that nothing is known of but that they exist
	tooManyHeads bool                            // there were too many heads
	refused      map[clock.Replica]clock.Version // updates that came and were not taken, of a few replicas
	retired      members.Retired
	census       members.Census // of all nodes; a component that changes something about a node touches it here

	spaces       map[string]*space
	spaceOrder   []*space // ascending by name
	lastSpace    *space   // of the latest lookupSpace
	relayed      int      // updates in spaces without a model
	recentWrites writeCache

	collectable collect.Queue[*replica] // what waits to be collected, by the time that must be stable
	expiries    collect.Queue[*replica] // what will expire, by when it does
	collected   clock.Timestamp         // up to here something was collected
	floorRaises uint64                  // how often a floor rose
	collecting  bool                    // somebody may have collected something

	accounting accounting
	need       resyncNeed
	survey     survey
	dirtySince time.Time // meaningful while behind > 0

	journal       journal
	restoredAt    uint64    // changes, when all was restored; 0: nothing was
	restoredUntil time.Time // until then models may be missing that the node had before; zero: it had none
}

// packer fills messages with updates, and knows how large a message may be.
type packer struct {
	cfg    *Config
	state  *state
	hasher *updates.Hasher
	stats  *Stats

	updates pack.Packer
}

// roster decides which nodes are members and which count toward the majority (R10, R16). It combines
// what membership reports with the reports and seats that nodes gossip.
type roster struct {
	cfg    *Config
	time   *timekeeper
	state  *state
	peers  *peerTable
	hasher *updates.Hasher

	reports        members.Reports
	seats          members.Seats
	maxSafe        clock.Timestamp   // the highest safe time that any node reported (R6)
	reportInterval time.Duration     // the minimum time between two reports, according to the latest view
	remote         map[string]uint64 // the epochs of nodes that stream peers have as members, or know of
	former         map[string]uint64 // the epochs of former members, which may still run behind a partition
	absent         absentMembers
}

// collector decides when this node writes a report, and when it collects tombstones (R6 to R8).
type collector struct {
	cfg    *Config
	state  *state
	roster *roster

	reportedAt time.Time       // when this node last reported
	collectAt  time.Time       // when the next collection is due
	unfinished bool            // the last collection stopped at its limit, with more to do
	stableAt   clock.Timestamp // the latest stable time (R7), or 0 if there is none
	blocked    bool            // something was still waiting after the last collection
}

// upstreams makes a follower collect the tombstones that the clusters of its upstreams have collected.
type upstreams struct {
	cfg    *Config
	state  *state
	peers  *peerTable
	roster *roster
	hasher *updates.Hasher

	follows          bool                     // this node has followed another one
	accepting        bool                     // isHome has been true
	collectedThrough clock.Timestamp          // the time up to which this node has repeated its upstreams' collections
	kept             []collect.Item[*replica] // items that this node keeps while it repeats an upstream's collection
}

// recovery makes a dirty node clean. It runs one resync at a time, and concludes surveys. It handles
// what exchanges cannot: a horizon that no peer can reach, deletes that this node has missed, and damage.
type recovery struct {
	cfg    *Config
	time   *timekeeper
	state  *state
	peers  *peerTable
	roster *roster
	stats  *Stats

	resync resync
}

// incarnation tracks whether this node may still write under its replica ID, state.self.
//
// An incarnation ends in one of two ways. A node that shuts down goes through the phases in order. A
// node whose ID is used by another writer, or was retired by its peers, starts a new incarnation and
// reissues the writes that its peers lack (R1, R13). That can happen in any phase.
type incarnation struct {
	cfg *Config

	phase     phase
	joinUntil time.Time     // when this node stops waiting for admission, or zero once it is admitted
	published clock.Version // the highest version of this incarnation that a peer is known to have
	startedAt time.Time     // when this incarnation began, or zero for the first one of the process
	reissued  uint64        // the number of times that this node has reissued writes

	conflicted bool          // another writer uses this ID, so a new incarnation is due
	forkedAt   clock.Version // the first version at which the two writers differ, or 0 if it is unknown
	restamper  *restamper    // the timestamps for the writes to reissue, or nil if they keep theirs
	quarantine quarantine
}

// A phase is a stage in the orderly shutdown of an incarnation.
type phase uint8

const (
	running   phase = iota
	departing       // it has retired itself, and writes no more
	departed        // a peer has learned of the retirement
)

// depart moves from running to departing.
func (inc *incarnation) depart() {
	if inc.phase == running {
		inc.phase = departing
	}
}

// confirmDeparture moves from departing to departed.
func (inc *incarnation) confirmDeparture() {
	if inc.phase == departing {
		inc.phase = departed
	}
}

// resume moves back to running. The incarnation stays retired, so the node starts a new one.
func (inc *incarnation) resume() { inc.phase = running }

// markConflict records that another writer uses this node's replica ID.
func (inc *incarnation) markConflict() { inc.conflicted = true }

// markFork records that another writer has used the dot of u for u. The writes that are reissued get
// later timestamps than u, so that they win, unless u is later than limit.
func (inc *incarnation) markFork(u *model.Update, limit clock.Timestamp) {
	inc.markConflict()
	if inc.forkedAt == 0 || u.Version < inc.forkedAt {
		inc.forkedAt = u.Version
	}
	if inc.restamper == nil {
		inc.restamper = new(restamper)
	}
	if u.Time <= limit {
		inc.restamper.last = max(inc.restamper.last, u.Time)
	}
}

// renew starts a new incarnation without a conflict, and returns the timestamps for its reissued writes.
func (inc *incarnation) renew(now time.Time) *restamper {
	times := cmp.Or(inc.restamper, new(restamper))
	inc.startedAt, inc.published, inc.conflicted, inc.forkedAt, inc.restamper = now, 0, false, 0, nil
	return times
}

// Engine is the replication protocol of one node, as a deterministic state machine. It performs no
// I/O and starts no goroutines: its methods take the current time and an input, and return the work
// to do.
//
// An Engine is not safe for concurrent use, with one exception. While no other method is running,
// any number of goroutines may read the models and call Self, Clean, Vector, LastVersion, Stable,
// StableTime, Replicas, Spaces, Stats, Pending, CatchUp, Next, HasSeen, FindLife, and Named. Each
// model decides which of its own reads are safe at other times.
type Engine struct {
	cfg    Config
	hasher *updates.Hasher
	stats  Stats

	// Each component owns its state and makes decisions. None refers to the Engine, which routes
	// messages to them and builds the answers. New shows which depends on which.
	time        timekeeper
	state       state
	peers       peerTable
	rounds      schedule.Timer
	packer      packer
	sketcher    sketcher
	broadcast   broadcaster
	roster      roster
	collector   collector
	upstreams   upstreams
	recovery    recovery
	scrubber    scrubber
	incarnation incarnation
	initialSync initialSync
	handoff     handoff
	inherited   inherited
	acks        confirm.Tracker
	ackRequests confirm.Inbox

	lastExchange uint64 // the last exchange id given
	received     receivedVector
	catchup      catchup
	serveQueue   []catchUpTurn // whose turn it is to be sent a part of what they catch up with
	serveAt      time.Time     // when it is the next one's

	writeChanges []model.Change // of the latest Write: its memory is used again
	stepChanges  []model.Change // what the latest Step returned: its memory is used again
}
