package transporttest

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// resendInterval is the time after which a message that may have been lost is sent again.
const resendInterval = 50 * time.Millisecond

type suite struct{ Cluster }

// open starts a node, and crashes it when the test ends.
func (s *suite) open(t *testing.T, name string) transport.Transport {
	t.Helper()
	tr := s.Start(t, name)
	t.Cleanup(func() { _ = tr.Close(canceled()) })
	return tr
}

// start starts nodes, and waits until each lists all of them as alive.
func (s *suite) start(t *testing.T, names ...string) map[string]transport.Transport {
	t.Helper()
	nodes := map[string]transport.Transport{}
	for _, name := range names {
		nodes[name] = s.open(t, name)
	}
	for self, tr := range nodes {
		for _, name := range names {
			await(t, tr, self, name, transport.Alive)
		}
	}
	return nodes
}

// await waits, without polling, until tr lists a member in the given state.
func await(t *testing.T, tr transport.Transport, self, name string, want transport.State) {
	t.Helper()
	deadline := time.After(testutil.Timeout)
	for {
		list, changed := tr.Members()
		for _, m := range list {
			if m.Name == name && m.State == want {
				return
			}
		}
		select {
		case <-changed:
		case <-deadline:
			t.Fatalf("timed out waiting for %s to list %s as %s; members are %+v", self, name, want, list)
		}
	}
}

// deliver sends msg and returns its packet, skipping any others. A datagram is resent until it
// arrives, and a stream message is sent once.
func deliver(t *testing.T, from, to transport.Transport, name string, ch transport.Channel, msg []byte) transport.Packet {
	t.Helper()
	if ch == transport.Datagram {
		return repeat(t, from, to, name, ch, msg)
	}
	if err := from.Send(name, ch, bytes.Clone(msg)); err != nil {
		t.Fatalf("Send(%q, %s, %d bytes): %v", name, ch, len(msg), err)
	}
	for {
		if p := receive(t, to); p.Channel == ch && bytes.Equal(p.Bytes, msg) {
			return p
		}
	}
}

// repeat sends msg until it arrives.
func repeat(t *testing.T, from, to transport.Transport, name string, ch transport.Channel, msg []byte) transport.Packet {
	t.Helper()
	deadline := time.After(testutil.Timeout)
	ticker := time.NewTicker(resendInterval)
	defer ticker.Stop()
	for {
		if err := from.Send(name, ch, bytes.Clone(msg)); err != nil &&
			!errors.Is(err, transport.ErrQueueFull) && !errors.Is(err, transport.ErrNoPeer) {
			t.Fatalf("Send(%q, %s, %d bytes): %v", name, ch, len(msg), err)
		}
	wait:
		for {
			select {
			case p, ok := <-to.Receive():
				if !ok {
					t.Fatalf("%s's receive queue is closed", name)
				}
				if p.Channel == ch && bytes.Equal(p.Bytes, msg) {
					return p
				}
			case <-ticker.C:
				break wait
			case <-deadline:
				t.Fatalf("no %s message of %d bytes has reached %s", ch, len(msg), name)
			}
		}
	}
}

// receive returns the next packet.
func receive(t *testing.T, tr transport.Transport) transport.Packet {
	t.Helper()
	select {
	case p, ok := <-tr.Receive():
		if !ok {
			t.Fatal("the receive queue is closed")
		}
		return p
	case <-time.After(testutil.Timeout):
		t.Fatal("timed out waiting for a message")
	}
	panic("unreachable")
}

// canceled returns a canceled context, with which Close simulates a crash.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// pattern returns n bytes of varied content.
func pattern(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(i*7 + i>>8)
	}
	return b
}

func first[A, B any](a A, _ B) A { return a }

// awaitLink waits, without polling, until there is a link to a peer, and returns its Life.
func awaitLink(t *testing.T, tr transport.Transport, peer string) (life uint64) {
	t.Helper()
	awaitLinks(t, tr, "a link to "+peer, func(links []transport.Link) bool {
		for _, l := range links {
			if l.Peer == peer {
				life = l.Life
			}
		}
		return life > 0
	})
	return life
}

func awaitLinks(t *testing.T, tr transport.Transport, what string, ok func([]transport.Link) bool) {
	t.Helper()
	for deadline := time.After(testutil.Timeout); ; {
		links := tr.Links(nil)
		if ok(links) {
			return
		}
		select {
		case <-tr.Changed():
		case <-deadline:
			t.Fatalf("timed out waiting for %s; links are %+v", what, links)
		}
	}
}
