// Command engine is an engine of the release that it is built with, as a process: a test
// lets several releases talk to each other. Each line of standard input is a Request in
// JSON, each line of standard output its Answer. Time, and what becomes of messages, are the
// test's affair.
//
// It is written against what the oldest release that a cluster may hold exports.
package main

import (
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Request is one call of the engine.
type Request struct {
	Do         string // start, tick, step, write, peer, link, damage or state
	Now        int64  // milliseconds
	Name       string // of this node, or of a peer
	Up         bool   // start: there is a cluster to join; peer, link: whether it is there
	Message    []byte
	Key, Value string // no value: delete
	More       int    // write: so many more keys, together if this release can
	MaxUpdate  int    // start: Config.MaxUpdate
}

// Answer is what came of it.
type Response struct {
	Send  []Envelope
	Error string
	State State
}

// Envelope is an encoded message on its way.
type Envelope struct {
	To      string
	Message []byte
}

// State is what a node knows and shows.
type State struct {
	Vector     string
	Hash       string
	Keys       int
	Tombstones int
	Clean      bool
	Repaired   uint64 // updates that repairs brought
	Live       uint64 // updates that live messages brought
}

type node struct {
	*engine.Engine
	codec *wire.Codec
	keys  *model.Map[string]
	links []string
	rand  *rand.Rand
}

// host is a model's view of a node that is never read while it changes.
type host struct{ model.Host }

func (host) RLock() int  { return 0 }
func (host) RUnlock(int) {}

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
	case "damage":
		if _, ok := n.Corrupt(engine.CorruptDrop, n.rand); !ok {
			err = fmt.Errorf("nothing to damage")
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
		if d.Key, d.Value = []byte(r.Key), []byte(r.Value); r.Value == "" {
			d.Value, d.Kind = nil, model.Tombstone
		}
		if i > 0 {
			d.Key = fmt.Appendf(d.Key, " %d", i)
			if joined := reflect.ValueOf(d).Elem().FieldByName("Joined"); joined.IsValid() {
				joined.SetBool(true)
			}
		}
	}
	return all
}

func (n *node) start(now time.Time, r Request) (err error) {
	n.Engine, err = engine.New(now, engine.Config{
		Self: clock.Replica{Node: r.Name, Epoch: uint64(r.Now)}, Cluster: "upgrade", Codec: n.codec,
		Rand: rand.New(rand.NewSource(r.Now)), Budget: 4 << 10, Window: 4 << 10, Collect: true, ReportInterval: time.Second, Joining: r.Up, MaxUpdate: r.MaxUpdate,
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
		Clean: n.Clean(), Repaired: stats.Repaired, Live: stats.LiveApplied,
	}
}
