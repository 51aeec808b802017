package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"
)

// maxMemberlistState is the size of the largest state that memberlist accepts in an exchange.
const maxMemberlistState = 20 << 20

// memberlistNode is a last-writer-wins map as it is typically built on memberlist. Each write is
// sent as its [delivery] says. Nodes also exchange the whole map with a peer when
// they join, and periodically.
type memberlistNode struct {
	list  *memberlist.Memberlist
	queue *memberlist.TransmitLimitedQueue
	net   *countingTransport
	codec codec
	join  []string

	delivery delivery // constant once the node is active
	variant  Variant
	watch    *Watch

	active    atomic.Bool // false until Start: the node only takes part in membership
	startTime atomic.Int64
	payload   atomic.Uint64

	mu       sync.RWMutex
	clock    int64
	table    map[string]Entry
	presized bool
}

var (
	_ Node                = (*memberlistNode)(nil)
	_ memberlist.Delegate = (*memberlistNode)(nil)
)

// An Entry is a value and its timestamp. The timestamp is in Unix nanoseconds, and is later than
// any that the writer had seen.
type Entry struct {
	Value []byte
	Time  int64
}

// wins reports whether e is later than old; the larger value wins a tie.
func (e Entry) wins(old Entry) bool {
	if e.Time != old.Time {
		return e.Time > old.Time
	}
	return bytes.Compare(e.Value, old.Value) > 0
}

// A codec encodes single writes and whole maps.
type codec interface {
	Encode(key string, e Entry) []byte
	Decode(b []byte) (key string, e Entry, rest []byte, err error)
	EncodeAll(table map[string]Entry) []byte
	DecodeAll(b []byte, each func(key string, e Entry)) error
}

// openMemberlist starts a node that uses memberlist's LAN defaults and msgpack.
func openMemberlist(_ context.Context, name string, join []string, v Variant) (Node, error) {
	return openMemberlistWith(name, join, v, memberlist.DefaultLANConfig(), msgpackCodec{}, forwarded)
}

// A delivery is the way in which a write reaches the other nodes.
type delivery int

const (
	forwarded delivery = iota // each node gossips every write that is new to it
	oneHop                    // only the writer gossips it, to all peers
	direct                    // the writer sends each peer a datagram at once
)

// tunedFanout is the number of peers to which a tuned node gossips in each round.
const tunedFanout = 7

// openTuned starts a node that gossips often and widely, without compression and with [RawCodec].
func openTuned(_ context.Context, name string, join []string, v Variant) (Node, error) {
	c := tunedConfig()
	c.GossipInterval = 2 * time.Millisecond
	// With the defaults, some broadcasts miss a node, and wait for the next state exchange.
	c.GossipNodes = tunedFanout
	c.RetransmitMult = tunedFanout
	// A round sends each peer one packet, so its size limits the write rate. A packet holds at most 255 writes.
	c.UDPBufferSize = 32_000
	return openMemberlistWith(name, join, v, c, RawCodec{}, oneHop)
}

// openDirect starts a node whose writes bypass memberlist's broadcast queue.
func openDirect(_ context.Context, name string, join []string, v Variant) (Node, error) {
	return openMemberlistWith(name, join, v, tunedConfig(), RawCodec{}, direct)
}

func tunedConfig() *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.EnableCompression = false
	c.HandoffQueueDepth = 1 << 16
	return c
}

func openMemberlistWith(name string, join []string, v Variant, c *memberlist.Config, enc codec, d delivery) (Node, error) {
	quiet := log.New(io.Discard, "", 0)
	sockets, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{"127.0.0.1"}, Logger: quiet})
	if err != nil {
		return nil, err
	}
	n := &memberlistNode{codec: enc, delivery: d, join: join, variant: v, watch: v.StartWatch(), table: map[string]Entry{}, net: &countingTransport{NetTransport: sockets}}
	c.Name = name
	c.Label = Name
	c.Logger = quiet
	c.Transport = n.net
	c.Delegate = n
	c.BindAddr, c.BindPort = "127.0.0.1", sockets.GetAutoBindPort()
	if n.list, err = memberlist.Create(c); err != nil {
		n.watch.Close()
		return nil, errors.Join(err, sockets.Shutdown())
	}
	n.queue = &memberlist.TransmitLimitedQueue{NumNodes: n.list.NumMembers, RetransmitMult: c.RetransmitMult}
	if len(join) > 0 {
		if _, err := n.list.Join(join); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}

func (n *memberlistNode) Addr() string { return n.list.LocalNode().Address() }
func (n *memberlistNode) Peers() int   { return n.list.NumMembers() - 1 }

// Start fetches the data by joining again, which exchanges maps with one peer.
func (n *memberlistNode) Start(context.Context) error {
	if n.delivery == oneHop {
		if n.Peers() > tunedFanout {
			n.delivery = forwarded
		} else {
			// A write may be queued in the middle of a round. Two rounds' worth of transmissions include a whole one.
			n.queue.RetransmitMult = 2 * n.Peers()
		}
	}
	n.active.Store(true)
	n.startTime.Store(time.Now().UnixNano())
	if len(n.join) == 0 {
		return nil
	}
	_, err := n.list.Join(n.join[:1])
	return err
}

func (n *memberlistNode) StartTime() time.Time { return time.Unix(0, n.startTime.Load()) }

func (n *memberlistNode) Put(_ context.Context, key string, value []byte) error {
	stored := n.variant.Encode(key, value)
	n.mu.Lock()
	n.clock = max(n.clock+1, time.Now().UnixNano())
	e := Entry{stored, n.clock}
	n.table[key] = e
	n.mu.Unlock()
	n.watch.Notify(stored)
	if n.delivery == direct {
		return n.sendToAll(n.codec.Encode(key, e))
	}
	if n.Peers() > 0 { // a node that joins later gets the write with the whole map
		n.queue.QueueBroadcast(&broadcast{key, n.codec.Encode(key, e)})
	}
	return nil
}

// sendToAll sends a datagram to every peer.
func (n *memberlistNode) sendToAll(b []byte) error {
	self := n.list.LocalNode().Name
	for _, m := range n.list.Members() {
		if m.Name == self {
			continue
		}
		n.payload.Add(uint64(len(b)))
		if err := n.list.SendBestEffort(m, b); err != nil {
			return err
		}
	}
	return nil
}

func (n *memberlistNode) Get(key string) ([]byte, bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	e, ok := n.table[key]
	return n.variant.Decode(key, e.Value), ok
}

func (n *memberlistNode) Len() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.table)
}

// merge applies a remote write and reports whether it was new. The caller holds n.mu.
func (n *memberlistNode) merge(key string, e Entry) bool {
	n.clock = max(n.clock, e.Time)
	if old, ok := n.table[key]; ok && !e.wins(old) {
		return false
	}
	stored := bytes.Clone(e.Value)
	n.table[key] = Entry{stored, e.Time}
	n.watch.Notify(stored)
	return true
}

func (n *memberlistNode) Traffic() Traffic {
	return Traffic{Wire: n.net.sent.Load(), Payload: n.payload.Load()}
}

func (n *memberlistNode) Watched() int { return n.watch.Count() }

func (n *memberlistNode) Close() error {
	defer n.watch.Close()
	return n.list.Shutdown()
}

// NodeMeta implements memberlist.Delegate.
func (n *memberlistNode) NodeMeta(int) []byte { return nil }

// NotifyMsg implements memberlist.Delegate.
func (n *memberlistNode) NotifyMsg(b []byte) {
	key, e, _, err := n.codec.Decode(b)
	if err != nil || !n.active.Load() || n.handleTransfer(b) {
		return
	}
	n.mu.Lock()
	isNew := n.merge(key, e)
	n.mu.Unlock()
	if isNew && n.delivery == forwarded {
		n.queue.QueueBroadcast(&broadcast{key, bytes.Clone(b)})
	}
}

// GetBroadcasts implements memberlist.Delegate.
func (n *memberlistNode) GetBroadcasts(overhead, limit int) [][]byte {
	if !n.active.Load() {
		return nil
	}
	all := n.queue.GetBroadcasts(overhead, limit)
	for _, b := range all {
		n.payload.Add(uint64(len(b)))
	}
	return all
}

// LocalState implements memberlist.Delegate.
func (n *memberlistNode) LocalState(join bool) []byte {
	if !n.active.Load() {
		return nil
	}
	if n.codec == (RawCodec{}) && n.Len() > partRecords {
		if !join {
			return nil
		}
		return n.header(offerKey)
	}
	n.mu.RLock()
	b := n.codec.EncodeAll(n.table)
	n.mu.RUnlock()
	n.payload.Add(uint64(len(b)))
	return b
}

// MergeRemoteState implements memberlist.Delegate.
func (n *memberlistNode) MergeRemoteState(b []byte, _ bool) {
	if !n.active.Load() || len(b) == 0 || n.handleTransfer(b) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.presize(len(b) / RawSize)
	_ = n.codec.DecodeAll(b, func(key string, e Entry) { n.merge(key, e) }) // the peer uses the same codec
}

// presize makes room for the first state that an empty node receives. The caller holds n.mu.
func (n *memberlistNode) presize(keys int) {
	if len(n.table) == 0 && !n.presized {
		n.table = make(map[string]Entry, keys)
		n.presized = true
	}
}

// A broadcast is a queued write. A later write of the same key replaces it.
type broadcast struct {
	key string
	msg []byte
}

var _ memberlist.NamedBroadcast = (*broadcast)(nil)

func (b *broadcast) Invalidates(memberlist.Broadcast) bool { return false } // the queue compares names instead
func (b *broadcast) Name() string                          { return b.key }
func (b *broadcast) Message() []byte                       { return b.msg }
func (b *broadcast) Finished()                             {}

// countingTransport counts the bytes sent through memberlist's own sockets.
type countingTransport struct {
	*memberlist.NetTransport
	sent atomic.Uint64
}

// WriteTo implements memberlist.Transport.
func (t *countingTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	t.sent.Add(uint64(len(b)))
	return t.NetTransport.WriteTo(b, addr)
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *countingTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	t.sent.Add(uint64(len(b)))
	return t.NetTransport.WriteToAddress(b, a)
}

// DialTimeout implements memberlist.Transport.
func (t *countingTransport) DialTimeout(addr string, limit time.Duration) (net.Conn, error) {
	return t.wrap(t.NetTransport.DialTimeout(addr, limit))
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *countingTransport) DialAddressTimeout(a memberlist.Address, limit time.Duration) (net.Conn, error) {
	return t.wrap(t.NetTransport.DialAddressTimeout(a, limit))
}

// wrap makes a dialed connection count both directions, because the accepting side does not wrap
// its connections.
func (t *countingTransport) wrap(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return CountingConn{c, &t.sent}, nil
}

// A CountingConn adds the bytes that it reads and writes to a counter.
type CountingConn struct {
	net.Conn
	Bytes *atomic.Uint64
}

func (c CountingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.Bytes.Add(uint64(n))
	return n, err
}

func (c CountingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.Bytes.Add(uint64(n))
	return n, err
}

// RawCodec is a minimal hand-written encoding without compression.
type RawCodec struct{}

const (
	rawHeaderSize = 2 + 2 + 8 // key length, value length, and time
	// RawSize is the size of one record as encoded by [RawCodec].
	RawSize = rawHeaderSize + KeySize + ValueSize
)

// Append appends one record to b.
func (RawCodec) Append(b []byte, key string, e Entry) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(key)))
	b = binary.BigEndian.AppendUint16(b, uint16(len(e.Value)))
	b = binary.BigEndian.AppendUint64(b, uint64(e.Time))
	return append(append(b, key...), e.Value...)
}

func (c RawCodec) Encode(key string, e Entry) []byte {
	return c.Append(make([]byte, 0, rawHeaderSize+len(key)+len(e.Value)), key, e)
}

// Decode decodes the first record in b. The value aliases b.
func (RawCodec) Decode(b []byte) (key string, e Entry, rest []byte, err error) {
	if len(b) < rawHeaderSize {
		return "", Entry{}, nil, io.ErrUnexpectedEOF
	}
	k, v := int(binary.BigEndian.Uint16(b)), int(binary.BigEndian.Uint16(b[2:]))
	e.Time = int64(binary.BigEndian.Uint64(b[4:]))
	b = b[rawHeaderSize:]
	if len(b) < k+v {
		return "", Entry{}, nil, io.ErrUnexpectedEOF
	}
	e.Value = b[k : k+v : k+v]
	return string(b[:k]), e, b[k+v:], nil
}

func (c RawCodec) EncodeAll(table map[string]Entry) []byte {
	b := make([]byte, 0, len(table)*RawSize)
	for key, e := range table {
		b = c.Append(b, key, e)
	}
	return b
}

// DecodeAll calls each for every record in b.
func (c RawCodec) DecodeAll(b []byte, each func(string, Entry)) error {
	for len(b) > 0 {
		key, e, rest, err := c.Decode(b)
		if err != nil {
			return err
		}
		each(key, e)
		b = rest
	}
	return nil
}

// msgpackCodec uses msgpack, as memberlist itself does.
type msgpackCodec struct{}

type packedWrite struct {
	Key string
	Entry
}

func (msgpackCodec) Encode(key string, e Entry) []byte {
	return mustMarshal(packedWrite{key, e})
}

func (msgpackCodec) Decode(b []byte) (string, Entry, []byte, error) {
	var w packedWrite
	if err := msgpack.Unmarshal(b, &w); err != nil {
		return "", Entry{}, nil, err
	}
	return w.Key, w.Entry, nil, nil
}

func (msgpackCodec) EncodeAll(table map[string]Entry) []byte { return mustMarshal(table) }

func (msgpackCodec) DecodeAll(b []byte, each func(string, Entry)) error {
	var table map[string]Entry
	if err := msgpack.Unmarshal(b, &table); err != nil {
		return err
	}
	for key, e := range table {
		each(key, e)
	}
	return nil
}

func mustMarshal(v any) []byte {
	b, err := msgpack.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("bench: %v", err)) // strings and bytes can always be encoded
	}
	return b
}
