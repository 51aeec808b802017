package main

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// scuttlebuttNode is a node of this library, with its defaults.
type scuttlebuttNode struct {
	tr       *timedTransport
	node     *gossip.Node // nil until it begins
	table    model.Map[[]byte]
	degraded *atomic.Bool // the network is a bad one from now on

	signed    bool                 // the node signs what it writes, and verifies what it gets
	configure func(*gossip.Config) // changes what it begins with; nil: nothing
}

var _ competitor = (*scuttlebuttNode)(nil)

// timedTransport is a transport that notes when the first message leaves.
type timedTransport struct {
	*swim.Transport
	firstSend atomic.Int64 // unix nanoseconds; 0: none yet
}

// Send implements transport.Transport.
func (t *timedTransport) Send(to string, ch transport.Channel, msg []byte) error {
	if t.firstSend.Load() == 0 {
		t.firstSend.CompareAndSwap(0, time.Now().UnixNano())
	}
	return t.Transport.Send(to, ch, msg)
}

// network is what is wrong with the network of a cluster, once its members know each
// other. The zero value is a good one.
type network struct {
	tls    bool    // nodes have certificates, for it may be listened to
	sign   bool    // nodes sign what they write, for others may alter it
	refuse bool    // no connections: they break, and cannot be made
	loss   float64 // part of the datagrams that are lost
}

// String says what is wrong, for people.
func (w network) String() string {
	var all []string
	if w.tls {
		all = append(all, "TLS")
	}
	if w.sign {
		all = append(all, "signatures")
	}
	if w.refuse {
		all = append(all, "no streams")
	}
	if w.loss > 0 {
		all = append(all, fmt.Sprintf("%.3g %% loss", 100*w.loss))
	}
	return strings.Join(all, ", ")
}

// scuttlebutt is this library in a network.
func (w network) scuttlebutt() system {
	name := "scuttlebutt"
	if w != (network{}) {
		name += ", " + w.String()
	}
	return system{name, w.open}
}

// testCA signs the certificates of all nodes.
var testCA = sync.OnceValue(gossiptest.NewAuthority)

func (w network) open(ctx context.Context, name string, join []string) (competitor, error) {
	o := &scuttlebuttNode{degraded: new(atomic.Bool), signed: w.sign}
	cfg := swim.Config{Name: name, Cluster: cluster, Bind: "127.0.0.1:0", Join: join, Format: uint8(message.Formats - 1)}
	if w.tls {
		cfg.TLS = testCA().Config(name)
	}
	if w.refuse || w.loss > 0 {
		cfg.Cut = func(_, _ string, ch transport.Channel) bool {
			switch {
			case !o.degraded.Load():
				return false
			case ch == transport.Stream:
				return w.refuse
			default:
				return rand.Float64() < w.loss
			}
		}
	}
	tr, err := swim.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	o.tr = &timedTransport{Transport: tr}
	return o, nil
}

// signingKey returns the key of a node: everybody can know it.
func signingKey(node string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(node))
	return ed25519.NewKeyFromSeed(seed[:])
}

// publicKeys are the public keys of nodes.
var publicKeys sync.Map

func verify(node string, message, signature []byte) error {
	key, ok := publicKeys.Load(node)
	if !ok {
		key, _ = publicKeys.LoadOrStore(node, signingKey(node).Public())
	}
	if !ed25519.Verify(key.(ed25519.PublicKey), message, signature) {
		return signing.ErrSignature
	}
	return nil
}

func (o *scuttlebuttNode) addr() string { return o.tr.Addr() }

func (o *scuttlebuttNode) peers() int {
	n := 0
	list, _ := o.tr.Members()
	for _, m := range list {
		if !m.Self && m.State == transport.Alive {
			n++
		}
	}
	return n
}

func (o *scuttlebuttNode) begin(ctx context.Context) error {
	o.degraded.Store(true)
	self := ""
	list, _ := o.tr.Members()
	for _, m := range list {
		if m.Self {
			self = m.Name
		}
	}
	cfg := gossip.Config{Name: self, Cluster: cluster, Transport: o.tr}
	if o.signed {
		cfg.Sign, cfg.Verify = signing.Key(signingKey(self)), verify
	}
	if o.configure != nil {
		o.configure(&cfg)
	}
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return err
	}
	o.node = node
	return node.Attach("bench", &o.table)
}

func (o *scuttlebuttNode) begun() time.Time {
	if at := o.tr.firstSend.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

func (o *scuttlebuttNode) put(ctx context.Context, key string, value []byte) error {
	return o.table.Set(ctx, key, value)
}

func (o *scuttlebuttNode) get(key string) ([]byte, bool) { return o.table.Get(key) }
func (o *scuttlebuttNode) size() int                     { return o.table.Len() }

func (o *scuttlebuttNode) traffic() traffic {
	c := o.tr.Counters()
	return traffic{
		wire:     c["udp_bytes_out"] + c["tcp_bytes_out"],
		payload:  c["datagram_bytes_out"] + c["stream_bytes_out"],
		messages: c["datagrams_out"] + c["streams_out"],
	}
}

func (o *scuttlebuttNode) close() error {
	if o.node != nil {
		return o.node.Close()
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := o.tr.Close(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}
