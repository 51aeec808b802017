package swim_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// traffic is one of each kind that nodes send.
type traffic struct{ packets, streams, answers map[byte][]byte }

// recordTraffic records a cluster in which nodes join, probe each other in every way, send
// datagrams and streams, and fail.
func recordTraffic(t *testing.T, nw network, key []byte) traffic {
	t.Helper()
	tape := newTape(nw)
	begin := func(name, seed string, cut func(from, to string, ch transport.Channel) bool) *swim.Transport {
		cfg := nw.config(name)
		cfg.Key, cfg.Cut = key, cut
		if seed != "" {
			cfg.Join = []string{seed}
		}
		tr := start(t, cfg)
		tape.record(tr)
		return tr
	}
	a := begin("a", "", nil)
	seed := tape.relay(a.Addr())
	b := begin("b", seed, nil)
	begin("c", seed, nil)
	time.Sleep(time.Second) // virtual time: gossip dies down, so the news of d gets packets of its own
	// d hears packets, but what it sends is lost: it is probed over connections, and by others.
	begin("d", seed, func(_, _ string, ch transport.Channel) bool { return ch == transport.Datagram })
	for _, name := range []string{"b", "c", "d"} {
		await(t, a, name, transport.Alive)
	}
	got := traffic{map[byte][]byte{}, map[byte][]byte{}, map[byte][]byte{}}
	keep := func(kinds map[byte][]byte, b []byte, kind func() (byte, error)) {
		if k, err := kind(); err == nil && kinds[k] == nil {
			kinds[k] = b
		}
	}
	seen := 0 // packets
	testutil.Eventually(t, "every kind of message was sent", func() error {
		_ = b.Send("a", transport.Datagram, []byte("datagram"))
		_ = b.Send("a", transport.Stream, []byte("stream"))
		packets, streams := tape.recorded()
		for _, p := range packets[seen:] {
			keep(got.packets, p, func() (byte, error) { return a.PacketKind(p) })
		}
		seen = len(packets)
		for _, s := range streams {
			if len(got.streams) == 3 {
				break
			}
			keep(got.streams, s, func() (byte, error) { return a.StreamKind(s, false) })
		}
		for _, s := range tape.answered() {
			if len(got.answers) == 2 {
				break
			}
			keep(got.answers, s, func() (byte, error) { return a.StreamKind(s, true) })
		}
		if len(got.packets) >= 7 { // nobody was missed so far
			kill(b)
		}
		if len(got.packets) == 9 && len(got.streams) == 3 && len(got.answers) == 2 {
			return nil
		}
		kinds := func(m map[byte][]byte) []byte { return slices.Sorted(maps.Keys(m)) }
		return fmt.Errorf("kinds of packets %v, streams %v, answers %v; want 9, 3, and 2 kinds", kinds(got.packets), kinds(got.streams), kinds(got.answers))
	})
	return got
}

// changes calls f with copies of b, of each of which one byte is another.
func changes(b []byte, f func(at int, changed []byte)) {
	for at := range b {
		for _, mask := range []byte{1, 0x80, 0xff, b[0] ^ stream.First} {
			c := bytes.Clone(b)
			if c[at] ^= mask; c[at] != b[at] {
				f(at, c)
			}
		}
	}
}

// refusals is how many packets and connections a node has refused.
func refusals(tr *swim.Transport) uint64 {
	c := tr.Counters()
	return c["reject_label"] + c["reject_key"] + c["reject_malformed"] + c["reject_stalled"] + c["reject_certificate"]
}

// With a key a changed byte of any packet or stream has no effect but a count.
func TestChangedBytes(t *testing.T) {
	t.Parallel()
	key := []byte("0123456789abcdef")
	var sent traffic
	virtual(t, func(t *testing.T, nw network) { sent = recordTraffic(t, nw, key) })
	victim := func(t *testing.T, nw network) *swim.Transport {
		cfg := nw.config("victim")
		cfg.Key = key
		tr := start(t, cfg)
		t.Cleanup(func() {
			if list, _ := tr.Members(); len(list) != 1 || tr.Err() != nil {
				t.Errorf("members %+v, error %v; want itself alone, and nil", list, tr.Err())
			}
			if c := tr.Counters(); c["datagrams_in"]+c["streams_in"]+c["links_accepted"] > 0 {
				t.Errorf("something was taken: %v", c)
			}
		})
		return tr
	}
	// refused waits until the victim has counted one more than before.
	refused := func(t *testing.T, tr *swim.Transport, before uint64, kind byte, at int) {
		t.Helper()
		testutil.Eventually(t, fmt.Sprintf("kind %d, byte %d changed: it is counted", kind, at), func() bool { return refusals(tr) > before })
		if n := refusals(tr) - before; n != 1 {
			t.Fatalf("kind %d, byte %d changed: counted %d times", kind, at, n)
		}
	}
	t.Run("packets", func(t *testing.T) {
		t.Parallel()
		virtual(t, func(t *testing.T, nw network) {
			tr := victim(t, nw)
			_, udp := nw.listen()
			for kind, b := range sent.packets {
				changes(b, func(at int, changed []byte) {
					before := refusals(tr)
					_, _ = udp.WriteToUDPAddrPort(changed, netip.MustParseAddrPort(tr.Addr()))
					refused(t, tr, before, kind, at)
				})
			}
		})
	})
	t.Run("connections", func(t *testing.T) {
		t.Parallel()
		virtual(t, func(t *testing.T, nw network) {
			tr := victim(t, nw)
			for kind, b := range sent.streams {
				if kind == stream.First {
					continue // package stream changes what links say, and answers it
				}
				changes(b, func(at int, changed []byte) {
					before := refusals(tr)
					say(t, nw.Dial, tr.Addr(), changed)
					refused(t, tr, before, kind, at)
				})
			}
		})
	})
	t.Run("answers", func(t *testing.T) {
		t.Parallel()
		virtual(t, func(t *testing.T, nw network) {
			tr := victim(t, nw)
			l, _ := nw.listen()
			answers := make(chan []byte, 1)
			go func() {
				for {
					c, err := l.Accept()
					if err != nil {
						return
					}
					_, _ = c.Write(<-answers)
					closeWrite(c)
					_, _ = io.Copy(io.Discard, c)
					_ = c.Close()
				}
			}()
			for kind, b := range sent.answers {
				changes(b, func(at int, changed []byte) {
					before := refusals(tr)
					answers <- changed
					if err := tr.Ask(l.Addr().String()); err == nil {
						t.Errorf("kind %d, byte %d changed: the answer was taken", kind, at)
					}
					refused(t, tr, before, kind, at)
				})
			}
		})
	})
}
