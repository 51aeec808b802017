//go:build long || race

package swim_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// The wire format is memberlist's own: an unmodified memberlist with the same label and key joins,
// probes, and leaves.
func TestPlainMemberlist(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, key string }{
		{"plain", ""},
		{"encrypted", "0123456789abcdef"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg := realConfig("a")
			cfg.Key = []byte(tt.key)
			cfg.Guard = refusingGuard{} // memberlist must skip the claim
			a := start(t, cfg)
			c := memberlist.DefaultLocalConfig()
			c.Name, c.Label, c.SecretKey = "b", "scuttlebutt", []byte(tt.key)
			c.BindAddr, c.BindPort = "127.0.0.1", 0
			c.ProbeInterval, c.ProbeTimeout, c.EnableCompression = cfg.ProbeInterval, cfg.ProbeTimeout, false
			c.TCPTimeout, c.GossipInterval = cfg.TCPTimeout, cfg.GossipInterval
			c.LogOutput = io.Discard
			b, err := memberlist.Create(c)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = b.Shutdown() }()
			if _, err := b.Join([]string{a.Addr()}); err != nil {
				t.Fatal(err)
			}
			m := await(t, a, "b", transport.Alive)
			if err := a.parts.PushPull(m.Addr); err != nil { // the other direction
				t.Error(err)
			}
			at, err := net.ResolveUDPAddr("udp", a.Addr())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := b.Ping("a", at); err != nil {
				t.Error(err)
			}
			if n := rejections(a); n != 0 {
				t.Errorf("a rejected traffic, want none: %v", a.Counters())
			}
			if err := b.Leave(testutil.Timeout); err != nil {
				t.Error(err)
			}
			await(t, a, "b", transport.Left)
		})
	}
}

// With the defaults, a key, and long names, no packet exceeds 1,400 bytes, which fits into one
// frame of any common network.
func TestPacketsFitFrames(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		rec := newRecorder(nw)
		config := func(i int, join ...string) swim.Config {
			cfg := nw.config(fmt.Sprintf("%0128d", i), join...)
			cfg.Cluster, cfg.Key = strings.Repeat("c", 160), []byte("0123456789abcdef")
			return cfg
		}
		a := start(t, config(0))
		rec.record(a)
		const full = 1200 // the default of Config.MaxDatagram
		for i := 1; i < 16; i++ {
			rec.record(start(t, config(i, a.Addr())))
		}
		longest := func() (n int) {
			packets, _ := rec.recorded()
			for _, p := range packets {
				n = max(n, len(p))
			}
			return n
		}
		testutil.Eventually(t, "a knows all nodes, and a full packet was sent", func() bool { return a.known() == 16 && longest() > 1200 })
		to := config(1).Name
		if err := a.Send(to, transport.Datagram, make([]byte, full+1)); !errors.Is(err, transport.ErrTooLarge) {
			t.Errorf("Send of a %d-byte datagram = %v, want ErrTooLarge", full+1, err)
		}
		testutil.Eventually(t, "a full datagram was sent", func() bool {
			_ = a.Send(to, transport.Datagram, make([]byte, full))
			return longest() >= full+160+2+29+2 // plus the label, encryption, type, and tag
		})
		if n := longest(); n > 1400 {
			t.Errorf("the longest packet has %d bytes, want at most 1400", n)
		}
	})
}
