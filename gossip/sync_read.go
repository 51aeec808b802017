package gossip

import (
	"encoding/json"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// read reads frames and applies messages until the other end has ended.
func (m *meeting) read() {
	defer close(m.heard)
	err := m.reader.begin()
	var hello syncHello
	if err == nil {
		err = m.readHello(&hello)
	}
	if err != nil {
		m.fail(err)
		return
	}
	m.hello <- hello
	select {
	case <-m.begun:
	case <-m.over:
		return
	}
	in := inflow{
		node: m.node,
		judge: func(msg *engine.Message) error {
			if msg.From.Node != hello.Node {
				return fmt.Errorf("%w: %q sent a message that claims to be from %q", ErrStream, hello.Node, msg.From.Node)
			}
			return nil
		},
		dealt: func(err error) {
			if err != nil {
				m.fail(err)
			}
			select {
			case m.news <- struct{}{}:
			default: // run has not seen the last one yet
			}
		},
	}
	in.take(m.messages)
}

func (m *meeting) readHello(hello *syncHello) error {
	kind, b, err := m.reader.next(nil, maxHeader)
	if err != nil {
		return err
	}
	if kind != headerFrame {
		return fmt.Errorf("%w: the first frame has kind %q instead of a header", ErrStream, kind)
	}
	if err := json.Unmarshal(b, hello); err != nil {
		return fmt.Errorf("%w: header: %w", ErrStream, err)
	}
	return nil
}

// messages yields the messages of the other end until it has ended.
func (m *meeting) messages(yield func(transport.Packet) bool) {
	spare := make(chan []byte, desks)
	release := func(b []byte) {
		if cap(b) > 2*trustFrame {
			return // a large message needs no memory for ever
		}
		select {
		case spare <- b:
		default:
		}
	}
	for {
		var buf []byte
		select {
		case buf = <-spare:
		default:
		}
		kind, b, err := m.reader.next(buf, maxFrame)
		select {
		case <-m.over:
			return // run is done, and nobody needs it
		default:
		}
		switch {
		case err != nil:
			m.fail(err)
			return
		case kind == messageFrame:
			if !yield(transport.Packet{Channel: transport.Stream, Bytes: b, Release: release}) {
				return
			}
		case kind == heartbeatFrame:
			release(b)
		case kind == endFrame && len(b) > 0:
			m.fail(fmt.Errorf("the other end reported an error: %q", b[:min(len(b), maxReason)]))
			return
		case kind == syncedFrame, kind == endFrame:
			if kind == syncedFrame {
				m.goBothWays() // before the other end's first updates arrive
			}
			select {
			case m.said <- kind:
			default: // it has said so before
			}
			if kind == endFrame {
				return
			}
		default:
			m.fail(fmt.Errorf("%w: unexpected frame kind %q", ErrStream, kind))
			return
		}
	}
}
