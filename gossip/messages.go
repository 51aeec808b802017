package gossip

import (
	"errors"
	"log/slog"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// take gives a message to the engine, unless it could not be decoded.
func (n *Node) take(p transport.Packet, m *engine.Message, err error) {
	if err != nil {
		n.drop(err)
		return
	}
	n.counters.received(p.Channel, m.Kind, len(p.Bytes))
	if m.Kind == message.Ask || m.Kind == message.Answer {
		n.notes.take(m)
		return
	}
	var conflicts []engine.SpaceStatus
	err = n.do(func(now time.Time) (engine.Output, error) {
		out, err := n.engine.Step(now, m)
		n.waits.look(now, n.engine, m)
		conflicts = n.newConflicts()
		n.throttle.look(n.engine)
		return out, err
	})
	for _, s := range conflicts {
		n.log.Error("model type conflict: the space's contents are undefined until all nodes attach the same type", "space", s.Space, "here", s.Type, "elsewhere", s.Conflict)
	}
	if err != nil && !errors.Is(err, ErrClosed) {
		n.drop(err)
	}
}

// send encodes a message and gives it to the transport. What cannot be sent is
// counted: later rounds bring it.
func (n *Node) send(e engine.Envelope) {
	ch := transport.Datagram
	if e.Stream {
		ch = transport.Stream
	}
	if s := n.streams.to(e.To); s != nil {
		s.send(e)
		return
	}
	if s, ok := n.transport.(transport.FuncSender); ok && e.Stream && (e.Size > 0 || n.author != nil && len(e.Message.Batches) > 0) {
		err := n.sendLarge(s, e)
		if err == nil {
			return
		}
		if !errors.Is(err, transport.ErrTooLarge) { // otherwise it is sent in fragments below
			n.drop(err)
			return
		}
	}
	b := n.codec.Encode(e.Message)
	size := len(b) // b is the transport's once it is sent
	if err := n.transmit(e.To, ch, b); err != nil {
		n.drop(err)
		return
	}
	n.counters.sent(ch, e.Message.Kind, size)
}

// sendLarge has a message encoded, and its updates signed, where it is written, while others are made.
func (n *Node) sendLarge(s transport.FuncSender, e engine.Envelope) error {
	size := e.Size
	if size == 0 {
		size = n.codec.Size(e.Message)
	}
	return s.SendFunc(e.To, size, func(b []byte) []byte {
		longer := n.codec.Append(b, e.Message)
		n.counters.sent(transport.Stream, e.Message.Kind, len(longer)-len(b))
		if e.Size > 0 {
			n.encoded.add(e.Message)
		}
		return longer
	})
}

// drop counts a message that was refused, here or by the transport, and logs that: one
// line a second for each reason, as what may be a misconfigured node would flood the log.
func (n *Node) drop(err error) {
	r := reasonOf(err)
	n.counters.dropped[r].Add(1)
	level := slog.LevelDebug
	if r.inbound() || r == tooLarge {
		level = slog.LevelWarn
	}
	n.lines.Limited(r.String(), level, "message dropped", "reason", r.String(), "error", err)
}
