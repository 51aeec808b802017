package swim_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// TestSlowMember: in a large cluster nobody suspects a member that gets no packets, and answers over
// connections after more than the interval between probes.
func TestSlowMember(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		const (
			nodes  = 40
			late   = 600 * time.Millisecond // more than ProbeInterval, and less than the 1.3 s that probes may take
			probes = 10
		)
		suspicions := &occurrences{of: []byte("Suspect slow")}
		config := func(name string, join ...string) swim.Config {
			cfg := nw.config(name, join...)
			cfg.ProbeInterval, cfg.ProbeTimeout, cfg.TCPTimeout = 500*time.Millisecond, 100*time.Millisecond, testutil.Timeout
			cfg.GossipInterval, cfg.RedialInterval = 100*time.Millisecond, time.Second // cheaper with so many nodes
			cfg.Logger = slog.New(slog.NewTextHandler(suspicions, nil))
			return cfg
		}
		all := []*swim.Transport{start(t, config("n0"))}
		for i := 1; i < nodes; i++ {
			all = append(all, start(t, config(fmt.Sprint("n", i), all[0].Addr())))
		}
		for _, tr := range all {
			testutil.Eventually(t, "all know all", func() bool { return len(alive(tr)) == nodes })
		}

		tape := newTape(nw)
		front, _ := nw.listen() // packets are lost there
		cfg := config("slow", all[0].Addr())
		cfg.Advertise = front.Addr().String()
		cfg.Bind = nw.NewAddr().String()
		tape.wg.Go(func() { tape.relayStreams(slowHost{front, late}, cfg.Bind) })
		answered := func() (n int) {
			for _, said := range tape.answered() {
				if kind, err := all[0].StreamKind(said, true); err == nil && kind == swim.KindAck {
					n++
				}
			}
			return n
		}
		start(t, cfg)
		for _, tr := range all {
			await(t, tr, "slow", transport.Alive)
		}
		testutil.Eventually(t, "probes are answered", func() bool { return answered() >= probes })
		if n := suspicions.seen.Load(); n > 0 {
			t.Errorf("suspected %d times while it answered %d probes", n, answered())
		}
	})
}

// occurrences counts the lines of a log that have certain words.
type occurrences struct {
	of   []byte
	seen atomic.Int32
}

func (o *occurrences) Write(line []byte) (int, error) {
	if bytes.Contains(line, o.of) {
		o.seen.Add(1)
	}
	return len(line), nil
}

// slowHost is a listener whose connections are read late.
type slowHost struct {
	net.Listener
	late time.Duration
}

func (l slowHost) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &slowConn{Conn: c, late: l.late}, err
}

type slowConn struct {
	net.Conn
	late time.Duration // before the first Read; 0: that has been
}

func (c *slowConn) Read(b []byte) (int, error) {
	time.Sleep(c.late) // a busy host
	c.late = 0
	return c.Conn.Read(b)
}
