package swim_test

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// What somebody can say who merely reaches the port of a node without a key.

const label = "\xf4\x0bscuttlebutt"

// encode returns a message of memberlist's: its kind, and its parts.
func encode(t *testing.T, kind byte, parts ...any) []byte {
	t.Helper()
	var b bytes.Buffer
	b.WriteByte(kind)
	e := msgpack.NewEncoder(&b)
	e.UseCompactInts(true)
	for _, p := range parts {
		if err := e.Encode(p); err != nil {
			t.Fatal(err)
		}
	}
	return b.Bytes()
}

// compressed returns msg in a message that memberlist would unpack.
func compressed(t *testing.T, msg []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := lzw.NewWriter(&b, lzw.LSB, 8)
	_, _ = w.Write(msg)
	_ = w.Close()
	return encode(t, 9, map[string]any{"Algo": 0, "Buf": b.Bytes()})
}

// compound returns several messages in one.
func compound(msgs ...[]byte) []byte {
	b := []byte{swim.KindCompound, byte(len(msgs))}
	for _, m := range msgs {
		b = binary.BigEndian.AppendUint16(b, uint16(len(m)))
	}
	return append(b, slices.Concat(msgs...)...)
}

// Nothing larger than MaxDatagram arrives as a datagram, whatever it was packed in.
func TestLargestDatagram(t *testing.T) {
	t.Parallel()
	cfg := fast("a")
	cfg.MaxDatagram = 2000
	a := start(t, cfg)
	udp, err := net.Dial("udp", a.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	datagram := func(size int) []byte {
		return append(append([]byte{swim.KindUser}, make([]byte, size)...), 'd')
	}
	for _, tt := range []struct {
		what string
		pack func(msg []byte) []byte
		fits bool
	}{
		{"alone", slices.Clone[[]byte], true},
		{"behind a checksum", func(m []byte) []byte {
			return append(binary.BigEndian.AppendUint32([]byte{12}, crc(m)), m...)
		}, true},
		{"with others", func(m []byte) []byte { return compound(datagram(1), m) }, true},
		{"compressed", func(m []byte) []byte { return compressed(t, m) }, false},
		{"compressed, with others", func(m []byte) []byte { return compound(compressed(t, m)) }, false},
		{"with others, twice", func(m []byte) []byte { return compound(compound(m)) }, false},
	} {
		for _, size := range []int{2000, 2001, 60_000} {
			before := a.Counters()
			if _, err := udp.Write(append([]byte(label), tt.pack(datagram(size))...)); err != nil {
				t.Fatal(err)
			}
			if size > 2000 || !tt.fits {
				testutil.Eventually(t, "it is refused", func() bool { return a.Counters()["reject_malformed"] > before["reject_malformed"] })
				continue
			}
			for arrived := false; !arrived; {
				select {
				case p := <-a.Receive():
					arrived = len(p.Bytes) == size
				case <-time.After(testutil.Timeout):
					t.Fatalf("%s: the largest datagram does not arrive", tt.what)
				}
			}
		}
	}
	_, _ = udp.Write(append([]byte(label), datagram(7)...))
	for n := 0; n != 7; {
		select {
		case p := <-a.Receive():
			if n = len(p.Bytes); n > cfg.MaxDatagram {
				t.Errorf("got a datagram of %d bytes", n)
			}
		case <-time.After(testutil.Timeout):
			t.Fatal("the last datagram does not arrive")
		}
	}
}

// Kinds of messages that nodes never send are refused by their first byte: no more is read.
func TestForeignKinds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		_, udp := nw.listen()
		for kind := range 256 {
			if sent := []int{0, 1, 2, 3, 4, 5, 7, 8, 11, 12}; !slices.Contains(sent, kind) {
				before := refusals(a)
				_, _ = udp.WriteToUDPAddrPort(append([]byte(label), byte(kind)), netip.MustParseAddrPort(a.Addr()))
				testutil.Eventually(t, "it is refused", func() bool { return refusals(a) == before+1 })
			}
			if sent := []int{swim.KindPing, swim.KindList}; slices.Contains(sent, kind) {
				continue
			}
			before := refusals(a)
			c, err := nw.Dial(t.Context(), a.Addr())
			if err != nil {
				t.Fatal(err)
			}
			_, _ = c.Write(append([]byte(label), byte(kind)))
			_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
			if b, err := io.ReadAll(c); err != nil || len(b) > 0 {
				t.Errorf("kind %d: answer %q, %v; want none, and the connection closed", kind, b, err)
			}
			_ = c.Close()
			if n := refusals(a) - before; n != 1 {
				t.Errorf("kind %d was counted %d times", kind, n)
			}
		}
	})
}

// A connection takes memory for what arrives, not for what it says that will arrive.
func TestClaimsTakeNoMemory(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, claimsTakeNoMemory)
}

func claimsTakeNoMemory(t *testing.T) {
	list := func(nodes int64, state int) []byte {
		return encode(t, swim.KindList, map[string]any{"Nodes": nodes, "UserStateLen": state, "Join": true})
	}
	for _, tt := range []struct {
		what, key string
		says      []byte
	}{
		{"members", "", list(40_000, 0)},
		{"too many members", "", list(1<<20, 0)},
		{"state", "", list(0, 20<<20)},
		{"a long name", "", append(list(1, 0), 0x81, 0xdb, 0x7f, 0xff, 0xff, 0xff)},
		{"many fields", "", append(list(1, 0), 0xdf, 0x7f, 0xff, 0xff, 0xff)},
		{"a sealed message", "0123456789abcdef", []byte{10, 0x01, 0x3f, 0xff, 0xff}},
	} {
		t.Run(tt.what, func(t *testing.T) {
			cfg := fast("a")
			cfg.Key = []byte(tt.key)
			a := start(t, cfg)
			const conns = 100
			before := refusals(a)
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			total := m.TotalAlloc
			for range conns {
				say(t, dialTCP, a.Addr(), append([]byte(label), tt.says...))
			}
			runtime.ReadMemStats(&m)
			if each := (m.TotalAlloc - total) / conns; each > 64<<10 { // this test's own side included
				t.Errorf("each connection took %d bytes", each)
			}
			testutil.Eventually(t, "all are refused", func() bool { return refusals(a)-before == conns })
		})
	}
}

// Connections that say much, and never finish, take no more memory together than what
// the documentation says: those that hold most are closed.
func TestManyLongMessages(t *testing.T) {
	t.Parallel()
	a := start(t, fast("a"))
	member := encode(t, swim.KindList, map[string]any{"Name": string(make([]byte, 1000))})[1:]
	says := append([]byte(label), encode(t, swim.KindList, map[string]any{"Nodes": 40_000})...)
	says = append(says, bytes.Repeat(member, 19<<20/len(member))...)
	var open []net.Conn
	for range 10 {
		c, err := net.Dial("tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(testutil.Timeout))
		_, _ = c.Write(says) // fails if it is closed
		open = append(open, c)
	}
	if held := a.Held(); held > 84<<20 {
		t.Errorf("connections hold %d bytes", held)
	}
	testutil.Eventually(t, "at least six are closed", func() bool { return a.Counters()["evicted_connections"] >= 6 })
	b := start(t, fast("b", a.Addr()))
	await(t, b, "a", transport.Alive)
	for _, c := range open {
		_ = c.Close()
	}
	testutil.Eventually(t, "all memory is given back", func() bool { return a.Held() == 0 })
}

// longestList returns a message with as many members as a node accepts, all at one local port.
func longestList(t *testing.T, port uint16) []byte {
	t.Helper()
	const nodes = 40_000
	says := append([]byte(label), encode(t, swim.KindList, map[string]any{"Nodes": nodes})...)
	for i := range nodes {
		says = append(says, encode(t, 0, map[string]any{
			"Name": fmt.Sprint("nobody-", i), "Addr": []byte{127, 0, 0, 1}, "Port": port, "Incarnation": 1, "State": 0, "Vsn": []byte{1, 5, 2, 0, 0, 0},
		})[1:]...)
	}
	return says
}

// A node that gets the longest list keeps MaxMembers of it, and still answers.
func TestLongestList(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		cfg.MaxMembers = 1000
		a := start(t, cfg)
		b := start(t, nw.config("b", a.Addr()))
		await(t, a, "b", transport.Alive)
		say(t, nw.Dial, a.Addr(), longestList(t, nw.NewAddr().Port()))
		if list, _ := a.Members(); len(list) != 1001 {
			t.Errorf("%d members, want the node and 1,000 others", len(list))
		}
		reaches(t, b, a, "a")
	})
}

func crc(b []byte) uint32 { return crc32.ChecksumIEEE(b) }
