package memnet_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/transporttest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func join(t *testing.T, n *memnet.Network, names ...string) []*memnet.Endpoint {
	t.Helper()
	var list []*memnet.Endpoint
	for _, name := range names {
		e, err := n.Join(name)
		if err != nil {
			t.Fatalf("Join(%q): %v", name, err)
		}
		t.Cleanup(func() { _ = e.Close(context.Background()) })
		list = append(list, e)
	}
	return list
}

// drain empties e's queue, and returns the first byte of each message.
func drain(e *memnet.Endpoint) []byte {
	var got []byte
	for {
		select {
		case p, ok := <-e.Receive():
			if !ok {
				return got
			}
			got = append(got, p.Bytes[0])
		default:
			return got
		}
	}
}

func state(e *memnet.Endpoint, name string) string {
	members, _ := e.Members()
	for _, m := range members {
		if m.Name == name {
			return m.State.String()
		}
	}
	return "unknown"
}

func TestSameSeedSameFaults(t *testing.T) {
	run := func(seed int64, chatter bool) []byte {
		n := memnet.New(memnet.Config{Seed: seed, Faults: memnet.Faults{Loss: 0.4, Duplicate: 0.3}})
		es := join(t, n, "a", "b", "c")
		for i := range 200 {
			if chatter { // traffic on other lanes must not matter
				_ = es[2].Send("b", transport.Stream, []byte{255})
				_ = es[1].Send("a", transport.Datagram, []byte{255})
			}
			if err := es[0].Send("b", transport.Datagram, []byte{byte(i)}); err != nil {
				t.Fatal(err)
			}
		}
		got := slices.DeleteFunc(drain(es[1]), func(b byte) bool { return b == 255 })
		return got
	}
	first := run(7, false)
	if again := run(7, true); !slices.Equal(first, again) {
		t.Errorf("seed 7 gave\n%v, then\n%v", first, again)
	}
	if other := run(8, false); slices.Equal(first, other) {
		t.Errorf("seeds 7 and 8 gave the same faults")
	}
	if len(first) < 100 || len(first) > 210 {
		t.Errorf("of 200 messages at 40 %% loss and 30 %% copies %d arrived, want about 156", len(first))
	}
}

func TestLossSkipsStreams(t *testing.T) {
	n := memnet.New(memnet.Config{Faults: memnet.Faults{Loss: 1}})
	es := join(t, n, "a", "b")
	send := func(ch transport.Channel) int {
		_ = es[0].Send("b", ch, []byte{1})
		return len(drain(es[1]))
	}
	if got := send(transport.Datagram); got != 0 {
		t.Errorf("datagram with loss 1: %d arrived, want 0", got)
	}
	if got := send(transport.Stream); got != 1 {
		t.Errorf("stream with loss 1: %d arrived, want 1", got)
	}
	n.SetFaults(memnet.Faults{Loss: 1, Streams: true})
	if got := send(transport.Stream); got != 0 {
		t.Errorf("stream with loss 1 on streams: %d arrived, want 0", got)
	}
	n.SetLink("a", "b", memnet.Faults{})
	if got := send(transport.Datagram); got != 1 {
		t.Errorf("link without faults: %d arrived, want 1", got)
	}
	n.ResetLink("a", "b")
	if got := send(transport.Datagram); got != 0 {
		t.Errorf("link reset: %d arrived, want 0", got)
	}
}

func TestDelayReorders(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{Seed: 1, Faults: memnet.Faults{MinDelay: 10 * time.Millisecond, MaxDelay: 30 * time.Millisecond}})
		es := join(t, n, "a", "b")
		for i := range 50 {
			_ = es[0].Send("b", transport.Datagram, []byte{byte(i)})
		}
		time.Sleep(10*time.Millisecond - 1) // virtual time
		if got := drain(es[1]); len(got) != 0 {
			t.Fatalf("before MinDelay: got %v, want nothing", got)
		}
		time.Sleep(20*time.Millisecond + 2) // virtual time
		synctest.Wait()
		got := drain(es[1])
		if len(got) != 50 || slices.IsSorted(got) {
			t.Fatalf("after MaxDelay: %d messages in order %v, want 50 in another order", len(got), got)
		}
	})
}

func TestDelayedPacketReachesRestartedNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Second}})
		es := join(t, n, "a", "b")
		_ = es[0].Send("b", transport.Datagram, []byte{1})
		n.Crash("b")
		b := join(t, n, "b")[0]
		time.Sleep(2 * time.Second) // virtual time
		if got := drain(b); len(got) != 1 {
			t.Fatalf("restarted node got %v, want the message sent to its predecessor", got)
		}
	})
}

// TestDetector checks the sequence of states in which a lists b.
func TestDetector(t *testing.T) {
	type step struct {
		wait time.Duration
		do   string // partition, heal, crash, leave, join
		want string
	}
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"partition", []step{
			{0, "", "alive"},
			{0, "partition", "alive"},
			{500 * time.Millisecond, "", "suspect"},
			{500 * time.Millisecond, "", "failed"},
			{0, "heal", "alive"},
		}},
		{"short partition", []step{
			{0, "partition", "alive"},
			{900 * time.Millisecond, "heal", "alive"},
			{0, "partition", "alive"},
			{200 * time.Millisecond, "", "alive"}, // the first partition no longer counts
			{300 * time.Millisecond, "", "suspect"},
		}},
		{"crash and restart", []step{
			{0, "crash", "alive"},
			{time.Second, "", "failed"},
			{0, "join", "alive"},
		}},
		{"quick restart", []step{
			{0, "crash", "alive"},
			{100 * time.Millisecond, "join", "alive"},
			{5 * time.Second, "", "alive"},
		}},
		{"leave", []step{
			{0, "leave", "left"},
			{time.Minute - time.Second, "", "left"},
			{time.Second, "", "unknown"},
		}},
		{"leave during a partition", []step{
			{0, "partition", "alive"},
			{0, "leave", "alive"},
			{time.Second, "", "failed"},
			{time.Minute, "", "unknown"},
		}},
		{"return after being forgotten", []step{
			{0, "partition", "alive"},
			{2 * time.Minute, "", "unknown"},
			{0, "heal", "alive"},
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := memnet.New(memnet.Config{DetectAfter: time.Second, RemoveAfter: time.Minute})
				es := join(t, n, "a", "b")
				for i, s := range tt.steps {
					time.Sleep(s.wait) // virtual time
					synctest.Wait()
					_, changed := es[0].Members()
					before := state(es[0], "b")
					switch s.do {
					case "partition":
						n.Partition([]string{"a"}, []string{"b"})
					case "heal":
						n.Heal()
					case "crash":
						n.Crash("b")
					case "leave":
						_ = es[1].Close(context.Background())
					case "join":
						join(t, n, "b")
					}
					got := state(es[0], "b")
					if got != s.want {
						t.Fatalf("step %d (%s after %v): b is %s, want %s", i, s.do, s.wait, got, s.want)
					}
					if got != before {
						<-changed
					}
				}
			})
		})
	}
}

func TestPartitionDropsMessagesInFlight(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Second}})
		es := join(t, n, "a", "b", "c")
		_ = es[0].Send("b", transport.Stream, []byte{1})
		_ = es[2].Send("b", transport.Stream, []byte{2})
		n.Partition([]string{"a"}) // b and c form the other side
		_ = es[0].Send("b", transport.Stream, []byte{3})
		time.Sleep(2 * time.Second) // virtual time
		synctest.Wait()
		if got := drain(es[1]); !slices.Equal(got, []byte{2}) {
			t.Errorf("b got %v, want [2]", got)
		}
		if c := n.Counters(); c.Sent != 3 || c.Cut != 2 || c.Delivered != 1 {
			t.Errorf("counters %+v, want 3 sent, 2 cut, 1 delivered", c)
		}
	})
}

func TestQueueIsBounded(t *testing.T) {
	n := memnet.New(memnet.Config{Queue: 3})
	es := join(t, n, "a", "b")
	for i := range 5 {
		_ = es[0].Send("b", transport.Stream, []byte{byte(i)})
	}
	if got, dropped := drain(es[1]), es[1].Dropped(); !slices.Equal(got, []byte{0, 1, 2}) || dropped != 2 {
		t.Errorf("got %v and %d dropped, want [0 1 2] and 2", got, dropped)
	}
}

func TestDuplicatesShareNoMemory(t *testing.T) {
	n := memnet.New(memnet.Config{Faults: memnet.Faults{Duplicate: 1}})
	es := join(t, n, "a", "b")
	_ = es[0].Send("b", transport.Datagram, []byte{1})
	p, q := <-es[1].Receive(), <-es[1].Receive()
	p.Bytes[0] = 9
	if q.Bytes[0] != 1 {
		t.Errorf("the copy shares bytes with the original")
	}
}

func TestValidate(t *testing.T) {
	if err := (memnet.Config{}).Validate(); err != nil {
		t.Errorf("Validate of the zero Config = %v, want nil", err)
	}
	if err := (memnet.Config{Faults: memnet.Faults{Loss: 1.1}}).Validate(); err == nil {
		t.Errorf("Validate accepted a Loss of 1.1")
	}
}

type cluster struct{ net *memnet.Network }

func (c cluster) MaxDatagram() int { return 1472 }
func (c cluster) Queue() int       { return 256 }

func (c cluster) Start(t *testing.T, name string) transport.Transport {
	t.Helper()
	e, err := c.net.Join(name)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestConformance(t *testing.T) {
	for _, tt := range []struct {
		name   string
		faults memnet.Faults
	}{
		{"perfect", memnet.Faults{}},
		{"faulty", memnet.Faults{MaxDelay: 5 * time.Millisecond, Loss: 0.2, Duplicate: 0.2}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			transporttest.Run(t, func(*testing.T) transporttest.Cluster {
				return cluster{memnet.New(memnet.Config{
					Seed: 1, Faults: tt.faults, Queue: 256, DetectAfter: 20 * time.Millisecond,
				})}
			})
		})
	}
}

// Tap sees every accepted message, including lost ones, and Inject delivers across a partition.
func TestTapAndInject(t *testing.T) {
	n := memnet.New(memnet.Config{Faults: memnet.Faults{Loss: 1}})
	nodes := join(t, n, "a", "b")
	a, b := nodes[0], nodes[1]
	var tapped []string
	n.Tap(func(from, to string, ch transport.Channel, msg []byte) {
		tapped = append(tapped, fmt.Sprintf("%s>%s %v %s", from, to, ch, msg))
	})
	_ = a.Send("b", transport.Datagram, []byte("x"))
	_ = b.Send("a", transport.Stream, []byte("y"))
	_ = a.Send("nobody", transport.Datagram, []byte("z"))
	n.Tap(nil)
	_ = a.Send("b", transport.Datagram, []byte("later"))
	if want := []string{"a>b datagram x", "b>a stream y"}; !slices.Equal(tapped, want) {
		t.Errorf("tapped %q, want %q", tapped, want)
	}

	n.Partition([]string{"a"}, []string{"b"})
	msg := []byte("1")
	n.Inject("b", transport.Datagram, msg)
	msg[0] = '2'
	n.Inject("nobody", transport.Datagram, msg)
	if got := drain(b); string(got) != "1" {
		t.Errorf("b received %q, want the 1 that was injected", got)
	}
	if list, _ := b.Members(); len(list) != 2 {
		t.Errorf("members %v, want a and b alone", list)
	}
	if c := n.Counters(); c.Delivered != 2 || c.Cut != 1 || c.Sent != 3 {
		t.Errorf("counters %+v, want y and 1 delivered, 1 cut, 3 sent", c)
	}
}

// This example sends a datagram between two endpoints, then closes one so that the other lists it
// as having left.
func Example() {
	net := memnet.New(memnet.Config{Seed: 1})
	a, _ := net.Join("a")
	b, _ := net.Join("b")
	_ = a.Send("b", transport.Datagram, []byte("hello"))
	p := <-b.Receive()
	fmt.Println(p.Channel, string(p.Bytes))
	_ = b.Close(context.Background())
	members, _ := a.Members()
	for _, m := range members {
		fmt.Println(m.Name, m.State)
	}
	_ = a.Close(context.Background())
	// Output:
	// datagram hello
	// a alive
	// b left
}

// Streams from all peers share a node's line, and a datagram overtakes them.
func TestBandwidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 10 * time.Millisecond}})
		n.SetBandwidth("c", 8000) // one byte per millisecond
		ends, start := join(t, n, "a", "b", "c"), time.Now()
		for i, size := range []int{1000, 500, 20} {
			ch := transport.Stream
			if size == 20 {
				ch = transport.Datagram
			}
			if err := ends[i%2].Send("c", ch, make([]byte, size)); err != nil {
				t.Fatal(err)
			}
		}
		for _, want := range []struct{ size, ms int }{{20, 30}, {1000, 1010}, {500, 1510}} {
			p := <-ends[2].Receive()
			if got := int(time.Since(start).Milliseconds()); len(p.Bytes) != want.size || got != want.ms {
				t.Errorf("got %d bytes after %d ms, want %d after %d", len(p.Bytes), got, want.size, want.ms)
			}
		}
	})
}

// A timedMessage is a stream message, and the time in milliseconds at which it should arrive.
type timedMessage struct {
	from, to *memnet.Endpoint
	size, ms int
}

// checkArrivals sends all messages at once. They must be listed in the order of their arrival.
func checkArrivals(t *testing.T, messages []timedMessage) {
	t.Helper()
	start := time.Now()
	for _, m := range messages {
		if err := m.from.Send(m.to.Name(), transport.Stream, make([]byte, m.size)); err != nil {
			t.Fatal(err)
		}
	}

	for _, want := range messages {
		p := <-want.to.Receive()
		if got := int(time.Since(start).Milliseconds()); len(p.Bytes) != want.size || got != want.ms {
			t.Errorf("got %d bytes after %d ms, want %d after %d", len(p.Bytes), got, want.size, want.ms)
		}
	}
}

func TestSharedBandwidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{})
		n.SetSharedBandwidth([]string{"b", "c"}, 8000) // one byte per millisecond
		ends := join(t, n, "a", "b", "c")
		a, b, c := ends[0], ends[1], ends[2]
		checkArrivals(t, []timedMessage{{b, c, 900, 0}, {b, a, 100, 100}, {c, a, 200, 300}, {a, b, 400, 400}, {a, c, 500, 900}})
	})
}

func TestBandwidthBetween(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{})
		n.SetBandwidthBetween([]string{"a"}, []string{"b", "c"}, 8000) // one byte per millisecond
		ends := join(t, n, "a", "b", "c", "d")
		a, b, c, d := ends[0], ends[1], ends[2], ends[3]
		checkArrivals(t, []timedMessage{
			{b, c, 900, 0}, {a, d, 900, 0}, // not on the line
			{b, a, 100, 100}, {c, a, 200, 300},
			{a, b, 400, 400}, {a, c, 500, 900},
		})

		n.SetBandwidthBetween([]string{"b"}, []string{"a"}, 0)
		checkArrivals(t, []timedMessage{{a, b, 400, 0}, {a, c, 500, 500}})
	})
}

func TestZone(t *testing.T) {
	ends := join(t, memnet.New(memnet.Config{}), "a", "b")
	_, changed := ends[1].Members()
	if err := ends[0].SetZone("west"); err != nil {
		t.Fatal(err)
	}
	<-changed
	for _, e := range ends {
		if all, _ := e.Members(); all[0].Zone != "west" || all[1].Zone != "" {
			t.Errorf("Members of %s = %+v, want only a in zone west", e.Name(), all)
		}
	}
}

// Members notice a restart even if it is too quick for the node to become suspect.
func TestRestartChangesIncarnation(t *testing.T) {
	n := memnet.New(memnet.Config{})
	a := join(t, n, "a", "b")[0]
	n.Crash("b")
	before, changed := a.Members()
	own, _ := join(t, n, "b")[0].Members()
	<-changed
	if after, _ := a.Members(); after[1].Incarnation == before[1].Incarnation || after[1].Incarnation != own[1].Incarnation {
		t.Errorf("a lists b as %x after its restart and %x before, want %x", after[1].Incarnation, before[1].Incarnation, own[1].Incarnation)
	}
}

func TestDetectFailures(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{RemoveAfter: time.Minute})
		nodes := join(t, n, "a", "running", "crashed", "apart", "left")
		check := func(want ...string) {
			t.Helper()
			for i, e := range nodes[1:] {
				if got := state(nodes[0], e.Name()); got != want[i] {
					t.Errorf("a lists %q as %s, want %s", e.Name(), got, want[i])
				}
			}
		}
		n.Crash("crashed")
		n.Partition([]string{"apart"})
		_ = nodes[4].Close(context.Background())
		n.DetectFailures()
		check("alive", "failed", "failed", "left")
		time.Sleep(time.Minute)
		synctest.Wait()
		check("alive", "unknown", "unknown", "unknown")
	})
}
