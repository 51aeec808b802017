package cluster

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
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

// ScuttlebuttNode is a node of this library, with its defaults.
type ScuttlebuttNode struct {
	tr       *timedTransport
	node     *gossip.Node // nil until it begins
	table    model.Map[[]byte]
	degraded *atomic.Bool // the network is a bad one from now on

	signed    bool                 // the node signs what it writes, and verifies what it gets
	configure func(*gossip.Config) // changes what it begins with; nil: nothing
}

var _ Node = (*ScuttlebuttNode)(nil)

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

// Network is what is wrong with the network of a cluster, once its members know each
// other. The zero value is a good one.
type Network struct {
	TLS           bool    // nodes have certificates, for it may be listened to
	Sign          bool    // nodes sign what they write, for others may alter it
	RefuseStreams bool    // no connections: they break, and cannot be made
	Loss          float64 // part of the datagrams that are lost
}

// String says what is wrong, for people.
func (w Network) String() string {
	var all []string
	if w.TLS {
		all = append(all, "TLS")
	}
	if w.Sign {
		all = append(all, "signatures")
	}
	if w.RefuseStreams {
		all = append(all, "no streams")
	}
	if w.Loss > 0 {
		all = append(all, fmt.Sprintf("%.3g %% loss", 100*w.Loss))
	}
	return strings.Join(all, ", ")
}

// Scuttlebutt is this library in a network.
func (w Network) Scuttlebutt() System {
	name := "scuttlebutt"
	if w != (Network{}) {
		name += ", " + w.String()
	}
	return System{name, w.open}
}

// testCA signs the certificates of all nodes.
var testCA = sync.OnceValue(gossiptest.NewAuthority)

func (w Network) open(ctx context.Context, name string, join []string) (Node, error) {
	o := &ScuttlebuttNode{degraded: new(atomic.Bool), signed: w.Sign}
	cfg := swim.Config{Name: name, Cluster: Name, Bind: "127.0.0.1:0", Join: join, Format: uint8(message.Formats - 1)}
	if w.TLS {
		cfg.TLS = testCA().Config(name)
	}
	if w.RefuseStreams || w.Loss > 0 {
		cfg.Cut = func(_, _ string, ch transport.Channel) bool {
			switch {
			case !o.degraded.Load():
				return false
			case ch == transport.Stream:
				return w.RefuseStreams
			default:
				return rand.Float64() < w.Loss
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

func (o *ScuttlebuttNode) Addr() string { return o.tr.Addr() }

func (o *ScuttlebuttNode) Peers() int {
	n := 0
	list, _ := o.tr.Members()
	for _, m := range list {
		if !m.Self && m.State == transport.Alive {
			n++
		}
	}
	return n
}

func (o *ScuttlebuttNode) Start(ctx context.Context) error {
	o.degraded.Store(true)
	self := ""
	list, _ := o.tr.Members()
	for _, m := range list {
		if m.Self {
			self = m.Name
		}
	}
	cfg := gossip.Config{Name: self, Cluster: Name, Transport: o.tr}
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

func (o *ScuttlebuttNode) StartTime() time.Time {
	if at := o.tr.firstSend.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

func (o *ScuttlebuttNode) Put(ctx context.Context, key string, value []byte) error {
	return o.table.Set(ctx, key, value)
}

func (o *ScuttlebuttNode) Get(key string) ([]byte, bool) { return o.table.Get(key) }
func (o *ScuttlebuttNode) Len() int                      { return o.table.Len() }

// Links returns the number of connections that the node has for live updates.
func (o *ScuttlebuttNode) Links() int { return o.node.Status().Links }

func (o *ScuttlebuttNode) Traffic() Traffic {
	c := o.tr.Counters()
	return Traffic{
		Wire:     c["udp_bytes_out"] + c["tcp_bytes_out"],
		Payload:  c["datagram_bytes_out"] + c["stream_bytes_out"],
		Messages: c["datagrams_out"] + c["streams_out"],
	}
}

func (o *ScuttlebuttNode) Close() error {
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

// StartAll starts nodes: the first one, and then all others at once, which join it.
func StartAll(ctx context.Context, nodes int, wholeVectors bool) (Nodes, error) {
	f, errs := make(Nodes, nodes), make([]error, nodes)
	start := func(i int, join ...string) {
		if f[i], errs[i] = (Network{}).open(ctx, fmt.Sprintf("node-%03d", i), join); errs[i] == nil {
			o := f[i].(*ScuttlebuttNode)
			o.configure = func(c *gossip.Config) { c.Transport, c.WholeVectors = o.tr.Transport, wholeVectors }
			errs[i] = o.Start(ctx)
		}
	}
	start(0)
	var all sync.WaitGroup
	for i := 1; i < nodes && errs[0] == nil; i++ {
		all.Go(func() { start(i, f[0].Addr()) })
	}
	all.Wait()
	return slices.DeleteFunc(f, func(c Node) bool { return c == nil }), errors.Join(errs...)
}
