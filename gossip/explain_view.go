package gossip

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// keyQuestion asks what a node has of a key, and how far it knows what somebody writes.
type keyQuestion struct {
	Space  string
	Key    []byte
	Writer clock.Replica   // zero: nobody
	At     clock.Timestamp // when that one wrote it
}

// keyView is what a node has of a key, and what may keep it from having more.
type keyView struct {
	Updates []keyUpdate        // that are retained
	Space   engine.SpaceStatus // zero: the node knows of no such space
	Reach   engine.Reach       // how far the writer is known
	Barred  bool               // the writer may not write to the space, by the node's rules
	Early   clock.Timestamp    // what waits for its time; 0: nothing does
	Held    clock.Replica      // who wrote that
	From    string             // whom the node catches up from; "": it does not
	Now     time.Time          // the cluster's time, as the node sees it
	Ahead   time.Duration      // how far the node's clock is ahead of the cluster's time
	Strange uint64             // messages that were refused because they came from another cluster, or with another key
}

// keyUpdate is an update without its value.
type keyUpdate struct {
	clock.Dot
	Time      clock.Timestamp
	Tombstone bool
	Expired   bool
}

// viewKey answers a keyQuestion.
func viewKey(n *Node, q *keyQuestion) *keyView {
	v := keyView{Now: clusterTime(n)}
	for _, u := range retainedOf(n, q.Space, q.Key) {
		expired := u.Expires != 0 && !v.Now.Before(u.Expires.Time())
		v.Updates = append(v.Updates, keyUpdate{Dot: u.Dot, Time: u.Time, Tombstone: u.IsTombstone(), Expired: expired})
	}
	v.Strange = strangers(n.transport)
	v.Barred = q.Writer != (clock.Replica{}) && !mayWrite(n.cfg.MayWrite, q.Writer.Node, q.Space, q.At.Time())
	defer n.mu.RUnlock(n.mu.RLock())
	now := time.Now()
	spaces := n.engine.Spaces()
	if i := slices.IndexFunc(spaces, func(s engine.SpaceStatus) bool { return s.Space == q.Space }); i >= 0 {
		v.Space = spaces[i]
	}
	v.Reach = n.engine.Reach(now, q.Writer)
	v.Held, v.Early = n.engine.Early(now)
	v.From = n.engine.CatchUp(now).From
	v.Ahead, _ = n.engine.ClockAhead()
	return &v
}

func clusterTime(n *Node) time.Time {
	defer n.mu.RUnlock(n.mu.RLock())
	return n.engine.Time(time.Now())
}

// retainedOf returns the updates that a node retains for a key.
func retainedOf(n *Node, space string, key []byte) []*model.Update {
	n.mu.Lock() // a model may keep what it finds
	u, ok := n.engine.Find(space, key)
	n.mu.Unlock()
	if u != nil {
		return []*model.Update{u}
	}
	if ok {
		return nil
	}
	var found []*model.Update
	for after := (clock.Dot{}); ; { // others wait for a part only
		reader := n.mu.RLock()
		some := n.engine.RetainedAfter(after, scanned)
		n.mu.RUnlock(reader)
		if len(some) == 0 {
			return found
		}
		for _, u := range some {
			if u.Space == space && bytes.Equal(u.Key, key) {
				found = append(found, u)
			}
		}
		after = some[len(some)-1].Dot
	}
}

// answerNote answers a question of another node.
func answerNote(n *Node, note []byte) []byte {
	var q question
	var r reply
	switch err := json.Unmarshal(note, &q); {
	case err != nil:
		r.Error = "cannot decode the request: " + err.Error()
	case q.Key != nil:
		r.Key = viewKey(n, q.Key)
	case q.View:
		v := ownView(n)
		r.View = &v
	default:
		r.Error = "unsupported request"
	}
	b, err := json.Marshal(r)
	if err != nil {
		b, _ = json.Marshal(reply{Error: err.Error()}) // of a string
	}
	if len(b) > maxNote {
		b, _ = json.Marshal(reply{Error: "the answer exceeds the size limit"})
	}
	return b
}

// LastWrite returns the author and the timestamp of the latest write or delete of a key that n
// knows of. The result ok is false if n has no record of the key, or if the space has no attached
// model that implements [model.Finder], as [model.Map] does.
func LastWrite(n *Node, space, key string) (writer clock.Replica, at time.Time, ok bool) {
	n.mu.Lock() // a model may keep what it finds
	defer n.mu.Unlock()
	u, _ := n.engine.Find(space, []byte(key))
	if u == nil {
		return writer, at, false
	}
	return u.Replica, u.Time.Time(), true
}
