package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/confirm"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/links"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The state of an engine lies in layers. Each embeds the one below, and uses nothing of
// those above: the compiler sees to that. A method belongs to the lowest layer that has all
// it needs, unless it is about something higher.

// history is what is known of each replica: its vector V, its horizon H, and the log of
// what is retained. Whatever is said of the state as a whole follows from these.
type history struct {
	cfg    Config
	self   clock.Replica
	hlc    clock.HLC
	clocks clocks
	hasher *updates.Hasher
	stats  Stats // each layer counts its own

	replicas map[clock.Replica]*replica
	order    replicaList                // all replicas
	remains  replicaList                // those that have vanished, and are not forgotten yet
	lagging  replicaList                // those that are behind their horizon, and some that were
	named    uint64                     // grows with each replica, peer and retirement that is new
	last     *replica                   // of the latest lookup
	behind   int                        // replicas whose vector is below their horizon; 0 means clean (R4)
	raised   map[*replica]clock.Version // what open holes raised H to since the latest resync began; nil: nobody asks
	raisedTo *vector.Vector             // H is at least this, whatever replicas and raised say; nil: they say all
	era      uint64                     // grows when updates are taken back: only then does the vector fall
	changes  uint64                     // grows with every change of the vector
	digest   *vector.Vector             // what snapshot returned last
	held     []DigestEntry              // its entries that are held
	moved    []*replica                 // which may have other entries now

	journal       journal
	restoredAt    uint64         // changes, when all was restored; 0: nothing was
	restoredUntil time.Time      // until then models may be missing that the node had before; zero: it had none
	census        members.Census // of all nodes; each layer touches those of which it changes something
	retired       members.Retired
	heads         map[clock.Replica]clock.Version // of replicas that nothing is known of but that they exist
	accounts      accounts
	doubt         doubt
	survey        survey
	dirtySince    time.Time // meaningful while behind > 0
}

// store is the spaces, their models, and what of the log waits to expire or to be collected.
// An update is in the log, in its model, in the counts and in the state hash, or in none.
type store struct {
	history

	spaces     map[string]*space
	spaceOrder []*space // ascending by name
	lastSpace  *space   // of the latest lookupSpace
	relayed    int      // updates in spaces without a model

	collectable collect.Queue[*replica] // what waits to be collected, by the time that must be stable
	expiries    collect.Queue[*replica] // what will expire, by when it does
	collected   clock.Timestamp         // up to here something was collected
	lifts       uint64                  // how often a floor rose
	collecting  bool                    // somebody may have collected something
	written     written

	scrubbed   clock.Dot                    // the last update that was looked at again
	scrubPlace int                          // of its replica in order, unless some have come or gone since
	scrubPart  scrubPart                    // how many at a time
	scrubAt    time.Time                    // when the last part was
	scrubGroup [scrubTogether]updates.Entry // memory for those that are looked at together
}

// packer fills messages with updates, in the order of the configuration.
type packer struct {
	store

	packing pack.Packer
}

// peering is the peers, what is under way with each, and whose turn it is next.
type peering struct {
	packer

	crowd
	acks        confirm.Tracker
	ackRequests confirm.Inbox
	followers   map[string]bool // nodes that follow this one: they only receive updates
	sketching   sketching
	atHand      atHand
	catchup     catchup
	joinUntil   time.Time                       // not admitted yet, and waiting until then; zero: a member
	firstSync   firstSync                       // what it waits for after its start
	refused     map[clock.Replica]clock.Version // updates that came and were not taken, of a few replicas
	rounds      schedule.Timer
}

// membership is what the members have reported to know: what all know may be collected.
type membership struct {
	peering

	reports     members.Reports
	seats       members.Seats
	reportEvery time.Duration            // the minimum time between two reports, according to the latest view
	home        bool                     // isHome has been true
	followed    clock.Timestamp          // the time up to which this node has repeated its upstreams' collections
	spared      []collect.Item[*replica] // items that this node keeps while it repeats an upstream's collection
	follows     bool                     // this node has followed another one
	abroad      map[string]uint64        // the epochs of nodes that stream peers have as members, or know of
	removed     map[string]uint64        // the epochs of former members, which may still run behind a partition
	absent      absent
	safe        clock.Timestamp // the highest safe time that any node reported (R6)
	reportedAt  time.Time       // when this node last reported
	headless    bool            // there were too many heads
	collectAt   time.Time
	unfinished  bool            // what is stable was too much to collect at once
	stableAt    clock.Timestamp // R7, of the latest look; 0: not usable
	blocked     bool            // … though something waited for it
}

// linking is the links, over which fresh updates go at once.
type linking struct {
	membership

	links links.Links[*replica]
	live  live
}

// repairing mends what exchanges cannot: a horizon that nobody can reach, what was deleted
// while this node was away, and damage.
type repairing struct {
	linking

	resync resync
}

// identity is under which name this node writes, and whether it still may.
type identity struct {
	repairing

	published clock.Version // some peer has shown that it knows self up to here
	stolen    bool          // somebody else writes under self: it needs a new epoch (R1)
	forked    clock.Version // from here on somebody else's updates under self are others; 0: that is not known
	aside     aside
	epochAt   time.Time // when the last one was taken
	departed  bool      // this node does not write again
	goodbye   bool      // … and a peer knows that
	bequest   bequest
	handoff   handoff
	reissued  uint64 // how often this node has issued writes again, as a new replica
}

// confirming finds out which members have this node's writes, for callers that wait for that. It also answers
// the same question for others.
type confirming struct {
	identity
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
	confirming

	exchanges uint64    // the last exchange id given
	toServe   []turnOf  // whose turn it is to be sent a part of what they catch up with
	serveAt   time.Time // when it is the next one's

	changed []model.Change // of the latest Write: its memory is used again
	shown   []model.Change // what the latest Step returned: its memory is used again
}
