package swim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
)

// A silent node becomes suspect before it fails, and can recover.
func TestSuspect(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		cfg.SuspicionMult = 20
		a := start(t, cfg)
		b := start(t, nw.config("b", a.Addr()))
		await(t, a, "b", transport.Alive)
		b.block(func(string) bool { return true })
		a.block(func(string) bool { return true })
		await(t, a, "b", transport.Suspect)
		if err := a.Send("b", transport.Datagram, []byte("x")); err != nil {
			t.Errorf("Send to a suspect member = %v, want nil", err)
		}
		a.block(nil)
		b.block(nil)
		await(t, a, "b", transport.Alive)
	})
}

// Members that failed or left are forgotten after RemoveAfter.
func TestForget(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		cfg.RemoveAfter = 300 * time.Millisecond
		a := start(t, cfg)
		b := start(t, nw.config("b", a.Addr()))
		c := start(t, nw.config("c", a.Addr()))
		await(t, a, "b", transport.Alive)
		await(t, a, "c", transport.Alive)
		kill(b)
		await(t, a, "b", transport.Failed)
		_ = c.Close(context.Background())
		await(t, a, "c", transport.Left)
		deadline := time.After(testutil.Timeout)
		for {
			list, changed := a.Members()
			if len(list) == 1 {
				break
			}
			select {
			case <-changed:
			case <-deadline:
				t.Fatalf("members = %+v, want only a", list)
			}
		}
		if err := a.Send("b", transport.Datagram, nil); !errors.Is(err, transport.ErrNoPeer) {
			t.Errorf("Send to a forgotten member = %v, want %v", err, transport.ErrNoPeer)
		}
	})
}

// A node that hears of a departure only through gossip must also see the member as left.
func TestLeftIsSeen(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		b := start(t, nw.config("b", a.Addr()))
		c := start(t, nw.config("c", a.Addr()))
		await(t, b, "c", transport.Alive)
		await(t, a, "c", transport.Alive)
		c.block(func(addr string) bool { return addr != a.Addr() })
		_ = c.Close(context.Background())
		await(t, a, "c", transport.Left)
		await(t, b, "c", transport.Left)
	})
}

func TestMaxMembers(t *testing.T) {
	t.Parallel()
	cfg := realConfig("a")
	cfg.MaxMembers = 2
	a := start(t, cfg)
	for _, name := range []string{"b", "c", "d"} {
		start(t, realConfig(name, a.Addr()))
	}
	testutil.Eventually(t, "a refuses a third", func() bool { return a.Counters()["reject_member"] > 0 })
	if list, _ := a.Members(); len(list) != 3 {
		t.Errorf("members %+v, want itself and two", list)
	}
}

// cable is a Config.Cut that can be switched on, and counts the traffic that it blocks.
type cable struct {
	cut atomic.Bool

	mu   sync.Mutex
	lost map[[2]string]map[transport.Channel]int // by sender and receiver
}

func (c *cable) blocks(from, to string, ch transport.Channel) bool {
	if !c.cut.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	link := [2]string{from, to}
	if c.lost[link] == nil {
		c.lost[link] = map[transport.Channel]int{}
	}
	c.lost[link][ch]++
	return true
}

// Config.Cut blocks messages, probes, and joins alike, so two nodes mark each other as failed. They
// recover when the cut ends.
func TestCut(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		c := &cable{lost: map[[2]string]map[transport.Channel]int{}}
		open := func(name string, join ...string) *testNode {
			cfg := nw.config(name, join...)
			cfg.Cut = c.blocks
			return start(t, cfg)
		}
		a := open("a")
		b := open("b", a.Addr())
		await(t, a, "b", transport.Alive)
		await(t, b, "a", transport.Alive)
		reaches(t, a, b, "b")
		reaches(t, b, a, "a")

		c.cut.Store(true)
		for _, ch := range []transport.Channel{transport.Datagram, transport.Stream} {
			if err := a.Send("b", ch, []byte("lost")); err != nil {
				t.Errorf("Send of a %s into a cut network: %v", ch, err)
			}
		}
		await(t, a, "b", transport.Failed)
		await(t, b, "a", transport.Failed)
		c.mu.Lock()
		for _, link := range [][2]string{{a.Addr(), b.Addr()}, {b.Addr(), a.Addr()}} {
			if lost := c.lost[link]; lost[transport.Datagram] == 0 || lost[transport.Stream] == 0 {
				t.Errorf("lost from %s to %s: %v, want some on each channel", link[0], link[1], lost)
			}
		}
		if len(c.lost) != 2 {
			t.Errorf("links by address: %v, want those between %s and %s", c.lost, a.Addr(), b.Addr())
		}
		c.mu.Unlock()

		c.cut.Store(false)
		begin := time.Now()
		await(t, a, "b", transport.Alive)
		await(t, b, "a", transport.Alive)
		t.Logf("alive again after %v", time.Since(begin).Round(time.Millisecond))
		reaches(t, a, b, "b") // the blocked messages do not arrive
		reaches(t, b, a, "a")
	})
}

func testSlowMember(t *testing.T, nw network, hasDetours bool) {
	const (
		nodes = 40
		late  = 600 * time.Millisecond // more than ProbeInterval, and less than the 1.3 s that probes may take
	)
	suspicions := &lineCounter{text: []byte("Suspect slow")}
	config := func(name string, join ...string) swim.Config {
		cfg := nw.config(name, join...)
		cfg.ProbeInterval, cfg.ProbeTimeout, cfg.TCPTimeout = 500*time.Millisecond, 100*time.Millisecond, testutil.Timeout
		cfg.GossipInterval, cfg.RedialInterval = 100*time.Millisecond, time.Second // cheaper with so many nodes
		cfg.Logger = slog.New(slog.NewTextHandler(suspicions, nil))
		return cfg
	}
	all := []*testNode{start(t, config("n0"))}
	for i := 1; i < nodes; i++ {
		all = append(all, start(t, config(fmt.Sprint("n", i), all[0].Addr())))
	}
	for _, tr := range all {
		testutil.Eventually(t, "every node lists all others", func() bool { return len(liveNames(tr)) == nodes })
	}

	rec := newRecorder(nw)
	front, _ := nw.listen() // drops all packets
	cfg := config("slow", all[0].Addr())
	cfg.Advertise = front.Addr().String()
	cfg.Bind = nw.NewAddr().String()
	rec.wg.Go(func() { rec.relayStreams(slowListener{front, late}, cfg.Bind) })
	if !hasDetours {
		withoutDetours(&cfg)
	}
	start(t, cfg)
	for _, tr := range all {
		await(t, tr, "slow", transport.Alive)
	}
	time.Sleep(15 * time.Second) // the others probe it about 30 times
	if n := suspicions.seen.Load(); n > 0 {
		t.Errorf("suspected %d times, want never", n)
	}
	answered := 0
	for _, sent := range rec.replies() {
		if kind, err := all[0].streamType(sent, true); err == nil && kind == typeAck {
			answered++
		}
	}
	if !hasDetours && answered < 10 {
		t.Errorf("answered %d probes over TCP, want at least 10", answered)
	}
}

// lineCounter counts the log lines that contain a text.
type lineCounter struct {
	text []byte
	seen atomic.Int32
}

func (o *lineCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, o.text) {
		o.seen.Add(1)
	}
	return len(line), nil
}

// slowListener is a listener whose connections delay their first read.
type slowListener struct {
	net.Listener
	delay time.Duration
}

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &slowConn{Conn: c, delay: l.delay}, err
}

type slowConn struct {
	net.Conn
	delay time.Duration // of the next Read
}

func (c *slowConn) Read(b []byte) (int, error) {
	time.Sleep(c.delay) // a busy host
	c.delay = 0
	return c.Conn.Read(b)
}

// failOnWrite fails a test with everything that is written to it.
type failOnWrite struct {
	mu sync.Mutex
	t  *testing.T // nil once the test is over
}

func (p *failOnWrite) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.t != nil {
		p.t.Errorf("logged: %s", b)
	}
	return len(b), nil
}

// Routine events in a cluster cause no warnings.
func TestRoutineEventsLogNoWarnings(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		p := &failOnWrite{t: t}
		t.Cleanup(func() { // runs after all nodes have stopped
			p.mu.Lock()
			defer p.mu.Unlock()
			p.t = nil
		})
		log := slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelWarn}))
		config := func(name string, join ...string) swim.Config {
			cfg := nw.config(name, join...)
			cfg.ProbeInterval, cfg.ProbeTimeout, cfg.SuspicionMult = 500*time.Millisecond, 450*time.Millisecond, 2
			cfg.Logger = log.With("node", name)
			return cfg
		}
		a := start(t, config("a"))
		c := start(t, config("c", a.Addr()))
		cfg := config("b", a.Addr())
		b := start(t, cfg)
		restart := func() {
			t.Helper()
			b = start(t, cfg)
			for _, tr := range []*testNode{a, c} {
				testutil.Eventually(t, "b is back", func() bool { return listsAt(tr, "b", b.Addr()) })
			}
			await(t, b, "a", transport.Alive)
			await(t, b, "c", transport.Alive)
			reaches(t, a, b, "b")
			reaches(t, b, a, "a")
		}
		await(t, c, "b", transport.Alive)
		cfg.Bind = b.Addr()

		_ = b.Close(context.Background()) // leaves and returns
		await(t, a, "b", transport.Left)
		await(t, c, "b", transport.Left)
		restart()
		kill(b) // returns before its failure is detected
		restart()
		kill(b)
		await(t, a, "b", transport.Failed)
		await(t, c, "b", transport.Failed)
		restart()
		kill(b) // returns at another address while the old one is still listed
		cfg.Bind = "127.0.0.1:0"
		restart()

		for _, seed := range []string{a.Addr(), c.Addr()} {
			if _, err := swim.Start(context.Background(), config("c", seed)); !errors.Is(err, swim.ErrNameTaken) {
				t.Errorf("Start of a second c: %v, want %v", err, swim.ErrNameTaken)
			}
		}
		for range 10 { // as from a health check, or from a node that is stopping
			c, err := nw.Dial(t.Context(), a.Addr())
			if err != nil {
				t.Fatal(err)
			}
			_ = c.Close()
		}
		reaches(t, b, a, "a")
		if n := a.Counters()["reject_label"]; n != 0 {
			t.Errorf("reject_label = %d after connections without data, want 0", n)
		}
		var wg sync.WaitGroup
		for _, tr := range []*testNode{a, b, c} {
			wg.Go(func() { _ = tr.Close(context.Background()) })
		}
		wg.Wait()
	})
}

// Concurrent announcements wait for each other in a way that lets virtual time advance.
func TestConcurrentAnnouncements(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		b := start(t, nw.config("b", a.Addr()))
		await(t, a, "b", transport.Alive)
		var calls sync.WaitGroup
		for _, zone := range []string{"east", "west", "north"} {
			calls.Go(func() {
				if err := a.SetZone(zone); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if err := a.SetZone("south"); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "b has the last zone", func() bool { return await(t, b, "a", transport.Alive).Zone == "south" })
	})
}

// A node that is cut off declares a member failed, and returns while it is still gossiping that. The
// other members keep listing each other as alive.
func TestReturningNodeFailsNobody(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.defaults("lone")
		cfg.RedialInterval, cfg.PushPullInterval = time.Hour, time.Hour // so that its gossip arrives first
		lone := start(t, cfg)
		var healthy []*testNode
		for _, name := range []string{"a", "b", "c", "d"} {
			cfg := nw.defaults(name, lone.Addr())
			setProbeInterval(&cfg, time.Hour) // any change in its list is due to the lone node
			healthy = append(healthy, start(t, cfg))
		}
		var changes []<-chan struct{}
		for _, n := range healthy {
			testutil.Eventually(t, "all nodes are listed", func() bool { return len(liveNames(n)) == 5 })
			n.block(func(addr string) bool { return addr == lone.Addr() })
		}
		lone.block(func(string) bool { return true })
		testutil.Eventually(t, "the lone node declares a failure", func() bool { return len(liveNames(lone)) < 5 })
		lone.block(nil)
		for _, n := range healthy {
			n.block(nil)
			_, changed := n.Members()
			changes = append(changes, changed)
		}
		var watchers sync.WaitGroup
		for i, n := range healthy {
			watchers.Go(func() {
				for changed, end := changes[i], time.After(time.Minute); ; {
					select {
					case <-changed:
					case <-end:
						return
					}
					if _, changed = n.Members(); len(liveNames(n)) < 5 {
						t.Errorf("healthy node %d lists only %q as live, want all five", i, liveNames(n))
					}
				}
			})
		}
		watchers.Wait()
		if got := liveNames(lone); len(got) < 5 {
			t.Errorf("a minute after its return, the lone node lists only %q as live", got)
		}
	})
}

// A member that answers a probe stays alive, even if its refutation of a false report is lost.
func TestFalseReportWithLostRefutation(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		config := func(name string, join ...string) swim.Config {
			cfg := nw.defaults(name, join...)
			cfg.JoinInterval, cfg.JoinMax, cfg.RedialInterval, cfg.PushPullInterval = time.Hour, time.Hour, time.Hour, time.Hour
			return cfg
		}
		a := start(t, config("a"))
		cfg := config("b", a.Addr())
		withoutDetours(&cfg) // so it answers only over TCP
		cfg.Cut = func(_, _ string, ch transport.Channel) bool { return ch == transport.Datagram }
		b := start(t, cfg)
		await(t, a, "b", transport.Alive)
		report := mlwire.Failure("b", mlwire.OwnRevision(b.parts.Memberlist).Load())
		a.parts.Admit(report)
		for range 300 {
			if time.Sleep(100 * time.Millisecond); len(liveNames(a)) != 2 {
				t.Fatalf("a lists only %q as live, want both nodes", liveNames(a))
			}
		}
	})
}
