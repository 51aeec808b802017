package sim

import (
	"encoding/hex"
	"fmt"
	"io"
	"strconv"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// tracer writes one line per event: the virtual time in seconds, the kind of event, the nodes
// involved, and any data.
type tracer struct {
	w   io.Writer // nil disables tracing
	buf []byte
}

func (t *tracer) event(s *Sim, kind string, nodes ...*Node) {
	if t.w == nil {
		return
	}
	t.begin(s, kind)
	for _, n := range nodes {
		t.buf = append(append(t.buf, ' '), n.name...)
	}
	t.end(s)
}

func (t *tracer) write(s *Sim, n *Node, space string, drafts []model.Draft) {
	if t.w == nil {
		return
	}
	t.begin(s, "write")
	t.buf = append(append(t.buf, ' '), n.name...)
	t.buf = strconv.AppendQuote(append(t.buf, ' '), space)
	for _, d := range drafts {
		t.buf = fmt.Appendf(t.buf, " %x=%x/%d", d.Key, d.Value, d.Kind)
	}
	t.end(s)
}

// packet traces a packet with its contents.
func (t *tracer) packet(s *Sim, kind string, p *packet) {
	if t.w == nil {
		return
	}
	t.begin(s, kind)
	t.buf = append(append(append(append(t.buf, ' '), p.from.name...), '>'), p.to.name...)
	if p.stream {
		t.buf = append(t.buf, " stream"...)
	}
	t.buf = append(t.buf, ' ')
	if p.bytes != nil {
		t.buf = hex.AppendEncode(t.buf, p.bytes)
	} else {
		t.describe(p.message)
	}
	t.end(s)
}

// outcome traces the loss or duplication of a packet.
func (t *tracer) outcome(s *Sim, kind string, p *packet) {
	if t.w == nil {
		return
	}
	t.begin(s, kind)
	t.buf = append(append(append(append(t.buf, ' '), p.from.name...), '>'), p.to.name...)
	t.end(s)
}

// describe appends a summary of a message that is not encoded.
func (t *tracer) describe(m *message.Message) {
	t.buf = fmt.Appendf(t.buf, "%v %d digest", m.Kind, m.Exchange)
	for _, d := range m.Digest.Entries {
		t.buf = fmt.Appendf(t.buf, " %v:%d", d.Replica, d.Version)
	}
	for _, b := range m.Batches {
		t.buf = fmt.Appendf(t.buf, " batch %v %d-%d", b.Replica, b.From, b.Through)
		for _, u := range b.Updates {
			t.buf = fmt.Appendf(t.buf, " %d", u.Version)
		}
	}
}

func (t *tracer) begin(s *Sim, kind string) {
	t.buf = strconv.AppendFloat(t.buf[:0], s.now.Seconds(), 'f', 9, 64)
	t.buf = append(append(t.buf, ' '), kind...)
}

func (t *tracer) end(s *Sim) {
	if _, err := t.w.Write(append(t.buf, '\n')); err != nil {
		s.fail(fmt.Errorf("sim: trace: %w", err))
	}
}
