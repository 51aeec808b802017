package gossip

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

const (
	// askAgain is how long a question waits for its answer before it is sent again: any message may
	// be lost, and a node that is busy with others' questions ignores it.
	askAgain = time.Second
	// answering is how many questions a node answers at a time.
	answering = 4
	// maxNote is the size, in bytes, of the longest answer.
	maxNote = 1 << 20
)

// errSilent is returned for a question without an answer.
var errSilent = errors.New("gossip: no answer")

// notes is how nodes ask each other about themselves. A question and its answer are JSON, in
// messages that the engine does not see.
type notes struct {
	node *Node
	busy chan struct{} // holds one for each question that is being answered

	mu      sync.Mutex
	last    uint64                   // number of the latest question
	waiting map[uint64]chan<- []byte // for answers, of capacity 1, by numbers of questions
}

func newNotes(n *Node) *notes {
	return &notes{node: n, busy: make(chan struct{}, answering), waiting: map[uint64]chan<- []byte{}}
}

// question is what a node asks. Fields that it does not know it ignores.
type question struct {
	Key  *keyQuestion `json:",omitempty"`
	View bool         `json:",omitempty"`
}

// reply is the answer to a question.
type reply struct {
	Error string   `json:",omitempty"`
	Key   *keyView `json:",omitempty"`
	View  *View    `json:",omitempty"`
}

// ask returns a peer's answer. It wraps errSilent and ctx's error if none comes: the peer may
// be away, or of a release that cannot be asked.
func (a *notes) ask(ctx context.Context, peer string, q question) (reply, error) {
	b, err := json.Marshal(q)
	if err != nil {
		return reply{}, err
	}
	number, answer := a.begin()
	defer a.end(number)
	again := time.NewTicker(askAgain)
	defer again.Stop()
	for {
		if to, ok := a.contact(peer); ok {
			a.send(message.Ask, to, number, b)
		}
		select {
		case b := <-answer:
			var r reply
			if err := json.Unmarshal(b, &r); err != nil {
				return r, fmt.Errorf("gossip: decode answer from %q: %w", peer, err)
			}
			if r.Error != "" {
				return r, fmt.Errorf("gossip: %q: %s", peer, r.Error)
			}
			return r, nil
		case <-again.C:
		case <-ctx.Done():
			return reply{}, fmt.Errorf("%w from %q: %w", errSilent, peer, context.Cause(ctx))
		case <-a.node.done:
			return reply{}, a.node.Err()
		}
	}
}

// begin returns the number of a new question, and where its answer will come.
func (a *notes) begin() (number uint64, answer <-chan []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last++
	c := make(chan []byte, 1)
	a.waiting[a.last] = c
	return a.last, c
}

func (a *notes) end(number uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, number)
}

// contact returns the life of a peer that can be asked; ok is false while none is known.
func (a *notes) contact(peer string) (to clock.Replica, ok bool) {
	n := a.node
	defer n.mu.RUnlock(n.mu.RLock())
	c, ok := n.engine.Contact(peer)
	return c.Life, ok && c.Format >= message.FormatNotes
}

func (a *notes) send(kind message.Kind, to clock.Replica, number uint64, note []byte) {
	n := a.node
	reader := n.mu.RLock()
	self := n.engine.Self()
	n.mu.RUnlock(reader)
	n.send(engine.Envelope{To: to.Node, Stream: true, Message: &engine.Message{
		Format: message.FormatNotes, Kind: kind, From: self, To: to.Epoch, Exchange: number, Note: note,
	}})
}

// take deals with a question or an answer that has arrived. It keeps nothing of it.
func (a *notes) take(m *engine.Message) {
	note := bytes.Clone(m.Note)
	if m.Kind == message.Answer {
		a.mu.Lock()
		defer a.mu.Unlock()
		if c := a.waiting[m.Exchange]; c != nil {
			delete(a.waiting, m.Exchange) // one answer is enough
			c <- note
		}
		return
	}
	select {
	case a.busy <- struct{}{}:
	default:
		return // it will be asked again
	}
	n, from, number := a.node, m.From, m.Exchange
	defer n.mu.RUnlock(n.mu.RLock())
	if n.closed != nil || m.To != n.engine.Self().Epoch { // a question to another life is asked again
		<-a.busy
		return
	}
	n.loops.Go(func() {
		defer func() { <-a.busy }()
		a.send(message.Answer, from, number, answerNote(n, note))
	})
}
