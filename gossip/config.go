package gossip

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// Config says how a node works. Zero fields take the default on their line.
// Start does not change the caller's copy. All nodes of a cluster must agree on
// Cluster, and have a key of Keys in common.
type Config struct {
	Name    string // required: this node's stable name, unique in the cluster, at most 128 bytes of UTF-8
	Cluster string // cluster id: nodes of different ids never exchange anything; default "scuttlebutt"
	// Metadata is what this node says of itself at first, in any form; see
	// [Node.SetMetadata] and [Member]. Nil: nothing.
	Metadata []byte

	// Bind is the host:port for gossip, UDP and TCP; default "127.0.0.1:7946". Port
	// 0 takes a free one. No host, as in ":7946", is all addresses of this one. Neither
	// here nor below can an address be a link-local one of IPv6 (fe80::/10).
	Bind string
	// Advertise is the host:port that others reach this node under; default: Bind. What
	// it lacks is Bind's: the host of ":7946", the port where it is 0.
	Advertise string
	// Join are nodes to start from, by address or DNS name, with Bind's port where they
	// have none: "10.0.0.1:7946", "seeds.example", "[::1]", or ":7947" on this host. All
	// addresses of a name are tried, again and again until one answers. Empty: wait to be
	// joined.
	Join []string
	// Key encrypts whatever leaves the process: 16, 24 or 32 bytes (AES-GCM). Empty: plain.
	// A process that may only use FIPS 140-3 approved cryptography (GODEBUG=fips140=only)
	// cannot encrypt with a key, and Start refuses it; fips140=on is no hindrance.
	Key []byte
	// Keys are several keys in place of Key: the first encrypts, any of them opens what others
	// send. An empty one stands for no encryption. So the key can change one node at a time,
	// here or with [Node.SetKeys], where it is said how.
	Keys [][]byte
	// TLS, if set, has this node's certificate, and the authorities that have signed those of
	// other nodes: see Security in the package documentation. [TLSFiles] makes it of files. Key and
	// Keys are then for nodes that have no certificate yet; without them such nodes are refused.
	TLS *tls.Config
	// Sign returns this node's signature of a message, or nil if it cannot sign now. Verify returns an
	// error unless a signature of a message is that of a node. Package signing has both. With Sign the
	// node signs what it writes; with Verify it refuses what others pass on without a signature of its
	// author (see Signatures). Verify needs Sign, and must take this node's own signatures: Start tries
	// that. They are called by several goroutines, under no lock of readers.
	Sign   func(message []byte) []byte
	Verify func(node string, message, signature []byte) error
	// SignedFrom is when signatures begin, for a cluster that had none: what was written earlier needs
	// none. All nodes need the same. Default: everything must be signed.
	SignedFrom time.Time
	// MayWrite says whether a node may write to a space at a time. Nil: everybody may write to all. All
	// nodes need the same rules, and what they say of the past must not change: see Rights. It is called
	// while the whole node waits.
	MayWrite func(node, space string, at time.Time) bool
	// CompressAbove is the size of messages over links, in bytes, above which they are
	// compressed with zstd: 16 KiB, say, compresses what nodes get that catch up, and hardly
	// anything else. It is for slow networks: on fast ones it costs more time than it
	// saves. Default 0: none are. Nodes need not agree on it.
	CompressAbove int
	// Transport replaces sockets and membership (Bind, Advertise, Join, Key, Keys, TLS
	// and CompressAbove must be empty then). The node owns it from a successful Start on, and closes it.
	// It is called under the node's locks: see [transport.Transport].
	Transport transport.Transport

	Interval    time.Duration // T, time between gossip rounds; default 1 s
	MinInterval time.Duration // between rounds while something is missing; default 20 ms, at most Interval
	MaxInterval time.Duration // between rounds while nothing changes; default 4 × Interval
	Budget      int           // bytes of updates that one exchange carries per direction; default 1 MiB
	Window      int           // bytes of updates that may be under way to this node while it catches up, outside of Budget; default 1 MiB, at most 1 GiB
	Flow        FlowControl   // how local writes are held back while gossip cannot keep up; default FlowQuota
	RoundsOnly  bool          // no live updates, and catching up keeps to Budget: what is new waits for a round; default: it goes out at once

	// WholeVectors makes this node begin each exchange with its whole version vector, as the paper does. That
	// is for comparison: it takes about 20 bytes for each writer. By default a short sketch stands for a vector of
	// 16 writers or more. Nodes need not agree on it.
	WholeVectors bool
	Order        engine.Order // which updates go first when the budget is too small for all; default engine.Hybrid
	MaxUpdate    int          // bytes of one encoded update that this node writes, key, value and overhead; default 1 MiB, at most 15 MiB
	// MaxDatagram is the size of the largest datagram, in bytes; default 1,200: with the
	// cluster's name and encryption that fits into packets of 1,400. Nodes refuse datagrams
	// that are larger than their own, and than 1,400: who wants larger ones sets all alike.
	MaxDatagram int

	// RemoveAfter is how long a failed node counts as a member. During that time it holds back
	// the tombstones that are younger than RemoveAfter, so that it can catch up cheaply if it
	// returns. See Deleting in the package comment. The default is 10 min.
	RemoveAfter time.Duration
	// ReportInterval is the least time between two reports of this node while something
	// that was deleted waits to be collected; it takes about three; default 10 s.
	ReportInterval time.Duration

	// Dir is a folder for this node's state, so that it outlives the process; the node makes it
	// if there is none, and nobody else may write to it. Default "": the state is in memory only.
	Dir  string
	Sync Sync // when writes return, with Dir; default [SyncAlways]
	// Refill is what to do if files of Dir are damaged: move them to a new folder in Dir,
	// "damaged-" and the time, and get the state from other nodes. What none of them has is missing
	// then. Default false: Start returns [ErrDamaged].
	Refill bool

	// Logger takes what the node, its membership and its links log; nil: silent. The handler is
	// called by one goroutine at a time, which holds no lock: it may be slow, and call the node,
	// even write to it. Up to 256 lines wait for it; what is more is lost, and the next line says
	// how many were. Others can cause no more than one line a second for each kind of refusal.
	// [Node.Close] waits for the last lines, for a second at most; a handler that calls Close is
	// held up for that second. After Close it gets nothing.
	Logger *slog.Logger
	// Metrics is where the node registers its metrics until it closes; nil: none. The package
	// documentation lists them. A label node tells the nodes of a registry apart: it is Name, or
	// "Cluster/Name" if a node of another cluster got there first with the same name. So that
	// it does not matter which is first, give each cluster a registerer with a label of its own
	// ([prometheus.WrapRegistererWith]). If the registerer has a label node already, the
	// label is exported_node. All registerers of one registry must add the same labels. Start
	// and Close call it, under no lock.
	Metrics prometheus.Registerer
	Seed    int64 // of peer choice and phases; 0: random

	through func(store.Files) store.Files // what the files of Dir are used through, in tests
	passing bool                          // the node has what a dump has, while another one takes it
}

// Validate reports the first field that cannot be used, defaults applied. The
// error names it: "gossip: Config.Name: …".
func (c Config) Validate() error {
	c = c.withDefaults()
	bad := func(field, format string, args ...any) error {
		return fmt.Errorf("gossip: Config.%s: %s", field, fmt.Sprintf(format, args...))
	}
	switch {
	case c.Name == "":
		return bad("Name", "is required")
	case len(c.Name) > engine.MaxName:
		return bad("Name", "%d bytes, at most %d", len(c.Name), engine.MaxName)
	case !utf8.ValidString(c.Name):
		return bad("Name", "%q is not UTF-8", c.Name)
	case c.Metadata != nil && len(c.Metadata) > c.MaxUpdate-metadataRoom:
		return bad("Metadata", "%d bytes, at most %d with Config.MaxUpdate %d", len(c.Metadata), c.MaxUpdate-metadataRoom, c.MaxUpdate)
	case len(c.Cluster) > engine.MaxName:
		return bad("Cluster", "%d bytes, at most %d", len(c.Cluster), engine.MaxName)
	case c.Verify != nil && c.Sign == nil:
		return bad("Sign", "is required with Verify: others refuse what a node writes without signatures")
	case !c.SignedFrom.IsZero() && c.Verify == nil:
		return bad("SignedFrom", "needs Verify")
	case c.CompressAbove < 0:
		return bad("CompressAbove", "%d bytes", c.CompressAbove)
	case c.Interval < 0:
		return bad("Interval", "%v is negative", c.Interval)
	case c.MinInterval < 0 || c.MinInterval > c.Interval:
		return bad("MinInterval", "%v, from 0 to Interval %v", c.MinInterval, c.Interval)
	case c.MaxInterval < c.Interval:
		return bad("MaxInterval", "%v is below Interval %v", c.MaxInterval, c.Interval)
	case c.Budget < 0:
		return bad("Budget", "%d bytes", c.Budget)
	case c.Window < 0 || c.Window > maxWindow:
		return bad("Window", "%d bytes, from 0 to %d", c.Window, maxWindow)
	case c.Flow > FlowOff:
		return bad("Flow", "%v is unknown", c.Flow)
	case c.Order > engine.Breadth:
		return bad("Order", "%v is unknown", c.Order)
	case c.MaxUpdate < 0 || c.MaxUpdate > maxMaxUpdate:
		return bad("MaxUpdate", "%d bytes, at most %d", c.MaxUpdate, maxMaxUpdate)
	case c.MaxDatagram < engine.MinMessage || c.MaxDatagram > maxMaxDatagram:
		return bad("MaxDatagram", "%d bytes, from %d to %d", c.MaxDatagram, engine.MinMessage, maxMaxDatagram)
	case c.Sync > SyncNever:
		return bad("Sync", "%d is unknown", c.Sync)
	case c.Sync != SyncAlways && c.Dir == "":
		return bad("Sync", "needs Dir")
	case c.Refill && c.Dir == "":
		return bad("Refill", "needs Dir")
	case c.RemoveAfter < 0:
		return bad("RemoveAfter", "%v is negative", c.RemoveAfter)
	case c.ReportInterval < 0:
		return bad("ReportInterval", "%v is negative", c.ReportInterval)
	}
	if c.Transport != nil {
		return c.validateNoSockets(bad)
	}
	return c.validateSockets(bad)
}

const (
	metadataRoom   = 512      // what else an update of metadata may take: names, above all
	maxMaxUpdate   = 15 << 20 // what fits into maxStream
	maxWindow      = 1 << 30
	maxMaxDatagram = 60_000 // what fits into one UDP packet, encrypted
)

func (c Config) validateNoSockets(bad func(field, format string, args ...any) error) error {
	const why = "must be empty when Transport is set"
	switch {
	case c.Bind != "":
		return bad("Bind", why)
	case c.Advertise != "":
		return bad("Advertise", why)
	case len(c.Join) > 0:
		return bad("Join", why)
	case len(c.Key) > 0:
		return bad("Key", why)
	case len(c.Keys) > 0:
		return bad("Keys", why)
	case c.TLS != nil:
		return bad("TLS", why)
	case c.CompressAbove > 0:
		return bad("CompressAbove", why)
	}
	return nil
}

func (c Config) validateSockets(bad func(field, format string, args ...any) error) error {
	sockets := swim.Config{Name: c.Name, Key: c.Key, Keys: c.Keys, TLS: c.TLS, Bind: c.Bind, Advertise: c.Advertise, Join: c.Join}
	if field, err := sockets.CheckNetwork(); err != nil {
		return bad(field, "%v", err)
	}
	return nil
}

func (c Config) withDefaults() Config {
	c.Cluster = cmp.Or(c.Cluster, "scuttlebutt")
	if c.Transport == nil {
		c.Bind = cmp.Or(c.Bind, "127.0.0.1:7946")
	}
	e := engine.Config{
		Interval: c.Interval, MinInterval: c.MinInterval, MaxInterval: c.MaxInterval, Budget: c.Budget, MaxUpdate: c.MaxUpdate,
		RemoveAfter: c.RemoveAfter, ReportInterval: c.ReportInterval,
	}.WithDefaults()
	c.Interval, c.MinInterval, c.MaxInterval, c.Budget, c.MaxUpdate = e.Interval, e.MinInterval, e.MaxInterval, e.Budget, e.MaxUpdate
	c.RemoveAfter, c.ReportInterval = e.RemoveAfter, e.ReportInterval
	if c.Window = cmp.Or(c.Window, 1<<20); c.RoundsOnly {
		c.Window = 0 // rounds carry everything, as their budget allows
	}
	c.MaxDatagram = cmp.Or(c.MaxDatagram, 1200)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// sketches returns when the engine is to make sketches.
func (c Config) sketches() engine.Sketches {
	if c.WholeVectors {
		return engine.Sketches{From: -1}
	}
	return engine.Sketches{}
}
