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

// What nodes say to each other is what memberlist says with a label and a key of its own:
// one that knows nothing of this package joins, is probed, and leaves.
func TestPlainMemberlist(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, key string }{
		{"plain", ""},
		{"encrypted", "0123456789abcdef"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg := fast("a")
			cfg.Key = []byte(tt.key)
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
			if err := a.Ask(m.Addr); err != nil { // the other way
				t.Error(err)
			}
			at, err := net.ResolveUDPAddr("udp", a.Addr())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := b.Ping("a", at); err != nil {
				t.Error(err)
			}
			if n := refusals(a); n != 0 {
				t.Errorf("a has refused something: %v", a.Counters())
			}
			if err := b.Leave(testutil.Timeout); err != nil {
				t.Error(err)
			}
			await(t, a, "b", transport.Left)
		})
	}
}

// With the defaults, a key and long names no packet is longer than 1,400 bytes: that fits
// into one frame of any network.
func TestPacketsFitFrames(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		tape := newTape(nw)
		config := func(i int, join ...string) swim.Config {
			cfg := nw.config(fmt.Sprintf("%0128d", i), join...)
			cfg.Cluster, cfg.Key = strings.Repeat("c", 160), []byte("0123456789abcdef")
			return cfg
		}
		a := start(t, config(0))
		tape.record(a)
		const full = 1200 // the default of Config.MaxDatagram
		for i := 1; i < 16; i++ {
			tape.record(start(t, config(i, a.Addr())))
		}
		longest := func() (n int) {
			packets, _ := tape.recorded()
			for _, p := range packets {
				n = max(n, len(p))
			}
			return n
		}
		testutil.Eventually(t, "all know all, and packets have been full", func() bool { return a.Known() == 16 && longest() > 1200 })
		to := config(1).Name
		if err := a.Send(to, transport.Datagram, make([]byte, full+1)); !errors.Is(err, transport.ErrTooLarge) {
			t.Errorf("a datagram of %d bytes: %v", full+1, err)
		}
		testutil.Eventually(t, "a full datagram was sent", func() bool {
			_ = a.Send(to, transport.Datagram, make([]byte, full))
			return longest() >= full+160+2+29+2 // and what seals it, and says what it is
		})
		if n := longest(); n > 1400 {
			t.Errorf("a packet has %d bytes", n)
		}
	})
}
