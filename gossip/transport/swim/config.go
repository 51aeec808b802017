package swim

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Config says how a node takes part. Zero fields take the default on their line.
// All nodes of a cluster must agree on Cluster and Key.
type Config struct {
	Name    string // required: unique in the cluster, at most 128 bytes
	Cluster string // cluster id, the label of every packet and stream; default "scuttlebutt", at most 255 bytes
	// Key encrypts all that leaves the process: 16, 24 or 32 bytes (AES-GCM). Empty: plain.
	// The Go runtime refuses this use of AES-GCM with GODEBUG=fips140=only, where Validate
	// and Start return its reason; it allows it with fips140=on.
	Key []byte
	// Keys are several keys in place of Key, so that it can change one node at a time: the
	// first encrypts, any of them opens. An empty one among them stands for no encryption.
	// [Transport.SetKeys] replaces them.
	Keys [][]byte
	// TLS, if set, has this node's certificate, which must be for Name, and for servers and clients,
	// and the authorities that have signed those of the others; package stream says which of its
	// fields are used. If others will refuse the certificate, the log says why. All
	// connections are in TLS 1.3 then, and packets are encrypted, too. Key and Keys are for nodes
	// that have no certificate yet; without them such nodes are refused.
	TLS *tls.Config

	// Bind is the host:port to listen on, UDP and TCP; default "127.0.0.1:7946".
	// Port 0 takes a port that is free for both. No host, or 0.0.0.0, listens on all
	// addresses. Neither here nor below can an address be a link-local one of IPv6
	// (fe80::/10): it needs a zone, which membership does not pass on.
	Bind string
	// Advertise is the host:port that others use. Without a host, as in ":7946", it is
	// Bind's, or the address of the default route when Bind has none; port 0 is Bind's.
	Advertise string
	// Join are seeds: an address or a name, whose addresses are all tried, and a port, or
	// Bind's when there is none. An IPv6 address with a port has brackets; a port alone is
	// on this host. Empty: wait for others to join.
	Join []string

	// Format is told to all members, as transport.Member's Format. For a gossip.Node set it to
	// message.Formats - 1, as a node does that starts its own transport. With 0 the first exchange of each two nodes
	// carries a whole version vector, and in a large cluster most exchanges are first ones.
	Format uint8

	// MaxDatagram is the size of the largest datagram, in bytes, before the cluster's name and
	// encryption; default 1,200, which fits into packets of 1,400 with a Cluster of up to 160
	// bytes; at most 60,000. What arrives may have 1,400 bytes, or MaxDatagram if that is more.
	MaxDatagram int
	MaxStream   int // bytes of one stream message; default 4 MiB, at most 16 MiB
	// CompressAbove is the size of stream messages, in bytes, above which they are compressed
	// with zstd; default 0: none are. Nodes need not agree on it; see package stream.
	CompressAbove int

	ReceiveQueue  int // messages that wait to be received; default 1,024
	ReceiveBytes  int // bytes that wait to be received; default 64 MiB, at least one message fits
	SendQueue     int // stream messages that wait for one peer; default 256
	SendBytes     int // bytes of streams that wait for one peer; default 16 MiB, at least one message fits
	DatagramQueue int // datagrams that wait to be sent, for all peers; default 1,024
	MaxMembers    int // nodes remembered, in any state; default 10,000
	MaxConns      int // incoming connections, links not counted; one more closes the oldest; default 512
	MaxLinks      int // peers with a connection that stays; default 512

	RemoveAfter    time.Duration // how long failed and left members are listed; default 10 min
	JoinTimeout    time.Duration // bounds the first attempt to join, made by Start; default 3 s
	JoinInterval   time.Duration // first pause between attempts, doubling; default 500 ms
	JoinMax        time.Duration // longest pause between attempts while alone; default 30 s
	RedialInterval time.Duration // longest pause between dialling what is missing while not alone; default 15 s
	DialTimeout    time.Duration // to connect; default 3 s
	TCPTimeout     time.Duration // for everything on a connection of membership, and for progress, or a sign of life, on a link; default 10 s
	LeaveTimeout   time.Duration // bounds telling others that this node leaves; default 5 s

	ProbeInterval    time.Duration // between probes for failures; default 1 s
	ProbeTimeout     time.Duration // wait for a probe's answer; default 500 ms
	SuspicionMult    int           // suspicion lasts this × log10(nodes) × ProbeInterval; default 4
	GossipInterval   time.Duration // between packets that spread membership; default 200 ms
	PushPullInterval time.Duration // between exchanges of whole member lists; default 30 s
	GossipToTheDead  time.Duration // how long membership is still told to failed members; default 30 s

	// Logger takes what is logged, memberlist's lines included; nil: silent. Its handler is
	// called by one goroutine, which holds no lock: it may be slow, and call the Transport. Up to
	// 256 lines wait for it; what is more is lost, and the next line says how many were.
	Logger *slog.Logger

	// Cut, if set, decides what a bad network loses, for tests and demonstrations. It is asked
	// before each packet that this node sends, each connection that it opens, and each write to
	// a link, those of membership included. True loses the packet, has the connection refused,
	// or breaks the link. from is this node's address, to the other's, as host:port.
	//
	// Nothing cuts what comes in: to cut two nodes off from each other both need it. It is
	// called by many goroutines at once, some of which hold locks: it must not wait, nor call
	// the node. Close waits for calls under way, and there are none after it.
	Cut func(from, to string, ch transport.Channel) bool

	renewals <-chan time.Time // when the packet key changes, in tests; nil: every packetKeyLife

	// Tests set these to supply sockets that are already open, or an in-memory network.
	// If nil, the operating system's sockets are used.
	listen func(bind netip.AddrPort) (net.Listener, packetConn, error)
	dial   func(ctx context.Context, addr string) (net.Conn, error)
}

const defaultBind = "127.0.0.1:7946"

// Validate reports the first field that cannot be used.
func (c Config) Validate() error {
	c = c.withDefaults()
	switch {
	case c.Name == "":
		return errors.New("swim: Name is empty")
	case len(c.Name) > maxName:
		return fmt.Errorf("swim: Name has %d bytes, more than %d", len(c.Name), maxName)
	case len(c.Cluster) > memberlist.LabelMaxSize:
		return fmt.Errorf("swim: Cluster has %d bytes, more than %d", len(c.Cluster), memberlist.LabelMaxSize)
	case c.MaxDatagram > 60_000:
		return fmt.Errorf("swim: MaxDatagram is %d, more than 60000", c.MaxDatagram)
	case c.MaxStream > 16<<20:
		return fmt.Errorf("swim: MaxStream is %d, more than %d", c.MaxStream, 16<<20)
	}
	if field, err := c.CheckNetwork(); err != nil {
		return fmt.Errorf("swim: %s: %w", field, err)
	}
	for name, n := range map[string]int{
		"MaxDatagram": c.MaxDatagram, "MaxStream": c.MaxStream, "CompressAbove": c.CompressAbove, "ReceiveQueue": c.ReceiveQueue,
		"ReceiveBytes": c.ReceiveBytes, "SendQueue": c.SendQueue, "SendBytes": c.SendBytes,
		"DatagramQueue": c.DatagramQueue, "MaxMembers": c.MaxMembers, "MaxConns": c.MaxConns, "MaxLinks": c.MaxLinks,
		"SuspicionMult": c.SuspicionMult,
	} {
		if n < 0 {
			return fmt.Errorf("swim: %s is negative: %d", name, n)
		}
	}
	for name, d := range map[string]time.Duration{
		"RemoveAfter": c.RemoveAfter, "JoinTimeout": c.JoinTimeout, "JoinInterval": c.JoinInterval,
		"JoinMax": c.JoinMax, "RedialInterval": c.RedialInterval, "DialTimeout": c.DialTimeout,
		"TCPTimeout": c.TCPTimeout, "LeaveTimeout": c.LeaveTimeout, "ProbeInterval": c.ProbeInterval,
		"ProbeTimeout": c.ProbeTimeout, "GossipInterval": c.GossipInterval,
		"PushPullInterval": c.PushPullInterval, "GossipToTheDead": c.GossipToTheDead,
	} {
		if d < 0 {
			return fmt.Errorf("swim: %s is negative: %v", name, d)
		}
	}
	return nil
}

// CheckNetwork reports the first of Key, Keys, TLS, Bind, Advertise and Join that cannot be used, by
// its name, and why; Validate does the same for all fields. It is for configurations that
// contain this one and have names of their own for the rest. It looks up no names.
func (c Config) CheckNetwork() (field string, err error) {
	if _, err := checkKeys(c.Key, c.Keys, c.TLS); err != nil {
		if len(c.Keys) > 0 {
			return "Keys", err
		}
		return "Key", err
	}
	if c.TLS != nil {
		if err := checkTLS(c.TLS, c.Name); err != nil {
			return "TLS", err
		}
	}
	return c.withDefaults().checkAddresses()
}

func (c Config) withDefaults() Config {
	c.Cluster = cmp.Or(c.Cluster, "scuttlebutt")
	c.Bind = cmp.Or(c.Bind, defaultBind)
	c.MaxDatagram = cmp.Or(c.MaxDatagram, 1200)
	c.MaxStream = cmp.Or(c.MaxStream, 4<<20)
	c.ReceiveQueue = cmp.Or(c.ReceiveQueue, 1024)
	c.ReceiveBytes = cmp.Or(c.ReceiveBytes, 64<<20)
	c.SendQueue = cmp.Or(c.SendQueue, 256)
	c.SendBytes = cmp.Or(c.SendBytes, 16<<20)
	c.DatagramQueue = cmp.Or(c.DatagramQueue, 1024)
	c.MaxMembers = cmp.Or(c.MaxMembers, 10_000)
	c.MaxConns = cmp.Or(c.MaxConns, 512)
	c.MaxLinks = cmp.Or(c.MaxLinks, 512)
	c.RemoveAfter = cmp.Or(c.RemoveAfter, 10*time.Minute)
	c.JoinTimeout = cmp.Or(c.JoinTimeout, 3*time.Second)
	c.JoinInterval = cmp.Or(c.JoinInterval, 500*time.Millisecond)
	c.JoinMax = cmp.Or(c.JoinMax, 30*time.Second)
	c.RedialInterval = cmp.Or(c.RedialInterval, 15*time.Second)
	c.DialTimeout = cmp.Or(c.DialTimeout, 3*time.Second)
	c.TCPTimeout = cmp.Or(c.TCPTimeout, 10*time.Second)
	c.LeaveTimeout = cmp.Or(c.LeaveTimeout, 5*time.Second)
	c.ProbeInterval = cmp.Or(c.ProbeInterval, time.Second)
	c.ProbeTimeout = cmp.Or(c.ProbeTimeout, 500*time.Millisecond)
	c.SuspicionMult = cmp.Or(c.SuspicionMult, 4)
	c.GossipInterval = cmp.Or(c.GossipInterval, 200*time.Millisecond)
	c.PushPullInterval = cmp.Or(c.PushPullInterval, 30*time.Second)
	c.GossipToTheDead = cmp.Or(c.GossipToTheDead, 30*time.Second)
	return c
}
