package engine

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/sketch"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Errors that callers tell apart.
var (
	// ErrTooLarge is returned by Write for an update over MaxUpdate (R2).
	ErrTooLarge = errors.New("engine: update is larger than MaxUpdate")
	// ErrAttached is returned by Attach for a space that has a model already.
	ErrAttached = errors.New("engine: space has a model already")
	// ErrModelType is returned by Attach for a model of another type than the space had
	// before, or has at another node.
	ErrModelType = errors.New("engine: space has a model of another type")
	// ErrQuota is returned by Write when a space would grow beyond its limits.
	ErrQuota = errors.New("engine: space is full")
	// ErrNotAttached is returned by Write for a space without a model.
	ErrNotAttached = errors.New("engine: space has no model")
	// ErrClock is returned by Write while this node's clock is MaxDrift ahead of most peers,
	// if Config.Formats is such that it cannot correct that.
	ErrClock = errors.New("engine: this node's clock is too far ahead")
	// ErrJoining is returned by Write until a member has admitted this node (R11).
	ErrJoining = errors.New("engine: not a member yet")
	// ErrMessage is wrapped by Step's errors: the message breaks the protocol. The
	// state is as it was.
	ErrMessage = errors.New("engine: bad message")
	// ErrNoRight is returned by Write if this node may not write to the space.
	ErrNoRight = errors.New("engine: this node may not write to the space")
	// ErrOwner is returned by Restore for the state of another node or cluster.
	ErrOwner = errors.New("engine: the store is another node's")
)

// Config says how an engine works. Zero fields take the default on their line.
// All nodes of a cluster must agree on Cluster.
type Config struct {
	Self    clock.Replica // required: who writes here
	Cluster string        // cluster id; seeds all hashes
	Codec   Codec         // required: measures messages
	Rand    *rand.Rand    // required: peer choice, phases, ties; owned by the engine

	Interval    time.Duration // T, time between rounds in normal operation; default 1 s
	MinInterval time.Duration // between rounds while something is missing; default 20 ms, at most Interval
	MaxInterval time.Duration // between rounds while vectors stay equal; default 4 × Interval
	Timeout     time.Duration // an exchange without a message for so long is over; default 5 s

	Order          Order         // which updates go first when not all fit; default Hybrid
	Budget         int           // bytes of updates that one exchange carries per direction; default 1 MiB
	Window         int           // bytes of updates that may be under way to this node while it catches up, outside of Budget; default 0: it keeps to Budget
	MaxDatagram    int           // bytes of one encoded message on the datagram channel; default 1,400
	MaxStream      int           // bytes of one encoded message on the stream channel, but for one with a larger update than MaxUpdate; default MaxUpdate + 64 KiB
	MaxUpdate      int           // bytes of one encoded update that this node writes (R2); default 1 MiB
	MaxPeers       int           // peers that are kept track of; default 10,000
	MaxReplicas    int           // replicas, living and dead; default 100,000
	Mesh           int           // nodes of the largest cluster in which each has a link to every other; default 16
	MaxSpaces      int           // spaces, attached or relayed; default 1,000
	RemoveAfter    time.Duration // how long a failed peer stays a member, and holds back tombstones younger than this (R10); default 10 min
	ReportInterval time.Duration // least time between two reports (R6); default 10 s
	MaxDrift       time.Duration // an update whose time is further ahead of the cluster's is held; default 10 min

	// Clock is this node's clock, for simulations in which it is set while timers go on.
	// Default: the wall clock's part of the time that timers go by.
	Clock Clock

	// Formats is how many formats of messages this node knows, beginning with FormatBase:
	// with fewer than all it is like a node of an earlier release. Default: all.
	Formats int

	// Sketches says when a node tells others what it knows by a sketch.
	Sketches Sketches

	// Proofs says that updates may have proofs of who wrote them: live messages carry them to peers
	// that read such messages. All others always do.
	Proofs bool

	// Rights says who may write to which space. Nil: all may.
	Rights Rights

	// Collect lets this node take part in the collection of tombstones (R6–R8): it
	// reports, and collects what all members have reported to know. A member without it
	// holds up all others.
	Collect bool
	// Joining says that there is a cluster to join: no writes before a member has
	// admitted this node, for at most JoinTimeout (R11).
	Joining     bool
	JoinTimeout time.Duration // default 5 s

	// Persist says that what changes is stored: the caller calls Changes.
	Persist bool

	// Silent says that this node is there for a moment only: it writes no reports, so that nobody waits
	// for more of them.
	Silent bool

	// Flow takes part in flow control (Paper §4); nil: no rates are exchanged.
	Flow Flow

	// Unsafe weakens the engine, for tests that show what each rule is for.
	Unsafe Unsafe
}

// Sketches says when sketches stand for vectors in a SYN. They are short, however many replicas there
// are, but now and then one cannot be read, and a longer one follows.
type Sketches struct {
	From  int // of vectors of at least so many replicas; default 16; -1: of none, as in the paper
	Cells int // of a sketch at first; default: as many as the differences of late take. With more than 0 a sketch may be longer than the vector

	IDBits  int // for tests: of the hashes that stand for replicas, so that some are equal; default: all
	SumBits int // for tests: of the hash of a vector; default: all
}

// Rights says who may write to which space.
type Rights interface {
	// Refuses reports whether an update does not count, because its writer may not write to the space: it
	// is known, but not retained. What it says may depend on the update alone.
	Refuses(*model.Update) bool
}

// Clock says what a node's clock shows.
type Clock interface {
	// Shows returns what the clock shows at a moment that timers go by.
	Shows(now time.Time) time.Time
}

// Unsafe turns rules off. A cluster with any of them set loses data.
type Unsafe struct {
	Classic     bool          // scuttlebutt as published: no horizon (R4), no state hashes (R12)
	Minority    bool          // collect without a majority (R7)
	Grace       time.Duration // collect what is so old, whoever knows it (against R6–R8); 0: no
	PerReplica  bool          // a floor above the vector says nothing of other replicas (against R9)
	OwnClock    bool          // take no time from messages but their updates'
	Parts       bool          // send writes in parts (R15)
	NoInherit   bool          // an open hole raises the horizon to the sender's vector, but not to its horizon (R4)
	Unaccounted bool          // never use the accounted vector to prove an update dead (R9)
	NoReopen    bool          // apply the accounted vector even where an update was withdrawn (R9)
}

const (
	// chunk is how many bytes of updates go into one message of an exchange unless a
	// single update is larger: it bounds how long one Step holds its caller's lock.
	chunk = 128 << 10
	// envelope is room for everything in a message but its updates.
	envelope = 64 << 10
)

// WithDefaults returns the configuration with the default in each zero field that has one.
func (c Config) WithDefaults() Config {
	c.Interval = cmp.Or(c.Interval, time.Second)
	c.MinInterval = cmp.Or(c.MinInterval, min(20*time.Millisecond, c.Interval))
	c.MaxInterval = cmp.Or(c.MaxInterval, 4*c.Interval)
	c.Timeout = cmp.Or(c.Timeout, 5*time.Second)
	c.MaxDrift = cmp.Or(c.MaxDrift, 10*time.Minute)
	c.JoinTimeout = cmp.Or(c.JoinTimeout, 5*time.Second)
	c.RemoveAfter = cmp.Or(c.RemoveAfter, 10*time.Minute)
	c.ReportInterval = cmp.Or(c.ReportInterval, 10*time.Second)
	c.Budget = cmp.Or(c.Budget, 1<<20)
	c.MaxDatagram = cmp.Or(c.MaxDatagram, 1400)
	c.MaxUpdate = cmp.Or(c.MaxUpdate, 1<<20)
	c.MaxStream = cmp.Or(c.MaxStream, c.MaxUpdate+envelope)
	c.MaxPeers = cmp.Or(c.MaxPeers, 10_000)
	c.MaxReplicas = cmp.Or(c.MaxReplicas, 100_000)
	c.MaxSpaces = cmp.Or(c.MaxSpaces, 1_000)
	c.Mesh = cmp.Or(c.Mesh, 16)
	c.Formats = cmp.Or(c.Formats, int(message.Formats))
	c.Sketches.From = cmp.Or(c.Sketches.From, 16)
	return c
}

// Validate reports the first field that cannot be used, defaults applied.
func (c Config) Validate() error {
	c = c.WithDefaults()
	bad := func(field string, format string, args ...any) error {
		return fmt.Errorf("engine: Config.%s: %s", field, fmt.Sprintf(format, args...))
	}
	switch {
	case c.Self.Node == "":
		return bad("Self", "needs a node name")
	case len(c.Self.Node) > MaxName:
		return bad("Self", "node name of %d bytes, at most %d", len(c.Self.Node), MaxName)
	case len(c.Cluster) > MaxName:
		return bad("Cluster", "%d bytes, at most %d", len(c.Cluster), MaxName)
	case c.Codec == nil:
		return bad("Codec", "is missing")
	case c.Rand == nil:
		return bad("Rand", "is missing")
	case c.Interval < 0, c.Interval < c.MinInterval:
		return bad("Interval", "%v is below MinInterval %v", c.Interval, c.MinInterval)
	case c.MinInterval < 0:
		return bad("MinInterval", "%v is negative", c.MinInterval)
	case c.MaxInterval < c.Interval:
		return bad("MaxInterval", "%v is below Interval %v", c.MaxInterval, c.Interval)
	case c.Timeout < 0:
		return bad("Timeout", "%v is negative", c.Timeout)
	case c.RemoveAfter < 0:
		return bad("RemoveAfter", "%v is negative", c.RemoveAfter)
	case c.ReportInterval < 0:
		return bad("ReportInterval", "%v is negative", c.ReportInterval)
	case c.MaxDrift < 0:
		return bad("MaxDrift", "%v is negative", c.MaxDrift)
	case c.Order > Breadth:
		return bad("Order", "%v is unknown", c.Order)
	case c.Budget < 1:
		return bad("Budget", "%d bytes", c.Budget)
	case c.Window < 0 || c.Window > 1<<30:
		return bad("Window", "%d bytes, from 0 to 1 GiB", c.Window)
	case c.MaxDatagram < MinMessage:
		return bad("MaxDatagram", "%d bytes, at least %d", c.MaxDatagram, MinMessage)
	case c.MaxUpdate < 1 || c.MaxUpdate > 1<<30:
		return bad("MaxUpdate", "%d bytes, from 1 to 1 GiB", c.MaxUpdate)
	case c.MaxStream < MinMessage || c.MaxStream < c.MaxUpdate+MinMessage:
		return bad("MaxStream", "%d bytes, at least MaxUpdate + %d", c.MaxStream, MinMessage)
	case c.MaxPeers < 1:
		return bad("MaxPeers", "%d", c.MaxPeers)
	case c.MaxReplicas < 1:
		return bad("MaxReplicas", "%d", c.MaxReplicas)
	case c.Mesh < 1:
		return bad("Mesh", "%d nodes", c.Mesh)
	case c.MaxSpaces < 1:
		return bad("MaxSpaces", "%d", c.MaxSpaces)
	case c.Sketches.From < -1:
		return bad("Sketches.From", "%d", c.Sketches.From)
	case c.Sketches.Cells < 0 || c.Sketches.Cells > sketch.Most:
		return bad("Sketches.Cells", "%d, from 0 to %d", c.Sketches.Cells, sketch.Most)
	case c.Sketches.IDBits < 0 || c.Sketches.IDBits > 60:
		return bad("Sketches.IDBits", "%d, from 0 to 60", c.Sketches.IDBits)
	case c.Sketches.SumBits < 0 || c.Sketches.SumBits > 60:
		return bad("Sketches.SumBits", "%d, from 0 to 60", c.Sketches.SumBits)
	case c.Formats < 1 || c.Formats > int(message.Formats):
		return bad("Formats", "%d, from 1 to %d", c.Formats, message.Formats)
	}
	return nil
}
