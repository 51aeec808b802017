//go:build system

// Command engine runs one engine as a process, so that a test can connect engines of different
// releases. It reads one JSON Request per line from standard input, and writes a Response for each
// to standard output. The test controls time and message delivery.
//
// The test builds each release's own copy of this command, so Request and Response must stay
// compatible with the previous release's.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Request is one call to the engine.
type Request struct {
	Do         string // start, tick, step, write, peer, link, flip, or values
	Now        int64  // Unix milliseconds
	Name       string // of this node, or of a peer
	Up         bool   // start: whether there is a cluster to join; peer, link: whether it is up
	Message    []byte
	Key, Value string   // an empty value deletes the key
	More       int      // write: number of additional keys, written atomically
	MaxUpdate  int      // start: Config.MaxUpdate
	Keys       []string // values: the keys to read
}

// A Response is the result of a Request.
type Response struct {
	Send   []Envelope
	Error  string
	State  State
	Values map[string][]byte // values: the requested keys that exist
}

// An Envelope is an encoded message and its destination.
type Envelope struct {
	To      string
	Message []byte
}

// State summarizes a node's state for comparison.
type State struct {
	Vector     string
	Hash       string
	Keys       int
	Tombstones int
	Clean      bool
	InDebt     bool
	Repaired   uint64 // updates received through repairs
	Live       uint64 // updates received in live messages
}

type node struct {
	*engine.Engine
	codec *wire.Codec
	keys  *model.Map[string]
	links []string
	rand  *rand.Rand
}

// host is a model.Host without locking, which is safe because the process has only one goroutine.
type host struct{ model.Host }

func (host) RLock() int            { return 0 }
func (host) RUnlock(int)           {}
func (host) Attached() model.Model { return nil }
func (host) Seed() uint64          { return 0 }

func main() {
	n := &node{codec: wire.New("upgrade"), keys: &model.Map[string]{}, rand: rand.New(rand.NewSource(1))}
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r Request
		if in.Decode(&r) != nil {
			return
		}
		resp, err := n.do(r)
		if err != nil {
			resp.Error = err.Error()
		}
		if err := out.Encode(resp); err != nil {
			return
		}
	}
}

func (n *node) do(r Request) (resp Response, err error) {
	now := time.UnixMilli(r.Now)
	var out engine.Output
	switch r.Do {
	case "start":
		err = n.start(now, r)
	case "tick":
		out = n.Tick(now)
	case "step":
		m, decodeErr := n.codec.Decode(r.Message)
		if decodeErr != nil {
			return resp, decodeErr
		}
		out, err = n.Step(now, m)
	case "write":
		out, err = n.Write(now, "keys", r.drafts())
	case "peer":
		state := engine.PeerFailed
		if r.Up {
			state = engine.PeerAlive
		}
		n.SetPeer(now, r.Name, state)
	case "link":
		if !slices.Contains(n.links, r.Name) {
			n.links = append(n.links, r.Name)
		}
		out = n.SetLink(now, r.Name, r.Up)
	case "flip":
		if _, ok := n.Corrupt(engine.CorruptFlip, n.rand); !ok {
			err = errors.New("nothing to damage")
		}
	case "values":
		resp.Values = map[string][]byte{}
		for _, key := range r.Keys { // Map.All needs a host that supports watches
			if value, ok := n.keys.Get(key); ok {
				resp.Values[key] = []byte(value)
			}
		}
	}
	if err != nil {
		return resp, err
	}
	for _, e := range out.Send {
		resp.Send = append(resp.Send, Envelope{e.To, n.codec.Encode(e.Message)})
	}
	for more := out.Fresh; more; {
		fed := n.Feed(now, n.links)
		for _, e := range fed.Live {
			for _, to := range e.To {
				resp.Send = append(resp.Send, Envelope{to, n.codec.Encode(e.Message)})
			}
		}
		more = fed.Fresh
	}
	resp.State = n.state()
	return resp, n.Check()
}

func (r *Request) drafts() []model.Draft {
	all := make([]model.Draft, 1+r.More)
	for i := range all {
		d := &all[i]
		d.Key = []byte(r.Key)
		d.Value = []byte(r.Value)
		if r.Value == "" {
			d.Value, d.Kind = nil, model.Tombstone
		}
		if i > 0 {
			d.Key = fmt.Appendf(d.Key, " %d", i)
			d.Joined = true
		}
	}
	return all
}

func (n *node) start(now time.Time, r Request) (err error) {
	n.Engine, err = engine.New(now, engine.Config{
		Self: clock.Replica{Node: r.Name, Epoch: uint64(r.Now)}, Cluster: "upgrade", Codec: n.codec,
		Rand: rand.New(rand.NewSource(r.Now)), Budget: 4 << 10, Window: 4 << 10, ReportInterval: time.Second, Joining: r.Up, MaxUpdate: r.MaxUpdate,
	})
	if err != nil {
		return err
	}
	if err := n.keys.Bind(host{}); err != nil {
		return err
	}
	return n.Attach("keys", n.keys)
}

func (n *node) state() State {
	s, stats := n.Spaces()[0], n.Stats()
	hash := s.Hash.Bytes()
	return State{
		Vector: fmt.Sprint(n.Vector()), Hash: fmt.Sprintf("%x", hash), Keys: n.keys.Len(), Tombstones: s.Tombstones,
		Clean: n.Clean(), InDebt: len(n.Debt()) > 0, Repaired: stats.Repaired, Live: stats.LiveApplied,
	}
}
