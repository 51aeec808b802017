//go:build long

package swim_test

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Connections that send long messages and never finish them stay within the documented memory
// limit, because those that hold the most are closed.
func TestManyLongMessages(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	a := start(t, realConfig("a"))
	member := encode(t, typePushPull, map[string]any{"Name": string(make([]byte, 1000))})[1:]
	msg := append([]byte(label), encode(t, typePushPull, map[string]any{"Nodes": 40_000})...)
	msg = append(msg, bytes.Repeat(member, 19<<20/len(member))...)
	var open []net.Conn
	for range 10 {
		c, err := net.Dial("tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(testutil.Timeout))
		_, _ = c.Write(msg) // fails if the node closes the connection
		open = append(open, c)
	}
	if held := a.parts.Buffered(); held > 84<<20 {
		t.Errorf("connections hold %d bytes, want at most 84 MiB", held)
	}
	testutil.Eventually(t, "at least six are closed", func() bool { return a.Counters()["evicted_connections"] >= 6 })
	b := start(t, realConfig("b", a.Addr()))
	await(t, b, "a", transport.Alive)
	for _, c := range open {
		_ = c.Close()
	}
	testutil.Eventually(t, "all memory is released", func() bool { return a.parts.Buffered() == 0 })
}

// A node that gets the longest list keeps MaxMembers of it, and still answers.
func TestLongestList(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		cfg.MaxMembers = 1000
		a := start(t, cfg)
		b := start(t, nw.config("b", a.Addr()))
		await(t, a, "b", transport.Alive)
		sendRaw(t, nw.Dial, a.Addr(), longestList(t, nw.NewAddr().Port()))
		if list, _ := a.Members(); len(list) != 1001 {
			t.Errorf("%d members, want the node and 1,000 others", len(list))
		}
		reaches(t, b, a, "a")
	})
}
