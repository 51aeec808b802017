//go:build long || race

package virtual

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A firewalledNet is a network on which some pairs of nodes cannot talk, while membership still lists
// all nodes as alive, as SWIM's indirect probes do.
type firewalledNet struct {
	*memnet.Network
	t        *testing.T
	log      fixture.Log
	registry *prometheus.Registry
	nodes    map[string]*fixture.Node

	mu        sync.Mutex
	blocked   map[[2]string]bool // by sender and recipient
	endpoints map[string]*firewalledEndpoint
}

type firewalledEndpoint struct {
	*memnet.Endpoint
	net    *firewalledNet
	wanted []string // guarded by net.mu
	failed string   // a member that this node regards as failed
}

func newFirewalledNet(t *testing.T, delay time.Duration) *firewalledNet {
	return &firewalledNet{
		Network: memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: delay}, DetectAfter: 40 * time.Second}),
		t:       t, registry: prometheus.NewPedanticRegistry(), nodes: map[string]*fixture.Node{},
		blocked: map[[2]string]bool{}, endpoints: map[string]*firewalledEndpoint{},
	}
}

func (w *firewalledNet) start(name string, opts ...fixture.Option) *fixture.Node {
	wrap := func(c *gossip.Config) {
		e := &firewalledEndpoint{Endpoint: c.Transport.(*memnet.Endpoint), net: w}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.endpoints[name], c.Transport = e, e
	}
	w.nodes[name] = fixture.Start(w.t, w.Network, name, append([]fixture.Option{wrap, w.log.Use, fixture.Metrics(w.registry)}, opts...)...)
	return w.nodes[name]
}

// startAll starts nodes, and lets them connect.
func (w *firewalledNet) startAll(names ...string) {
	for _, name := range names {
		w.start(name)
	}
	time.Sleep(5 * time.Second)
}

// block replaces the firewall's rules. The rule "a>b" drops the messages from a to b, and "a-b" those
// in both directions. Either rule prevents a link.
func (w *firewalledNet) block(rules ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.blocked)
	for _, rule := range rules {
		from, to, oneWay := strings.Cut(rule, ">")
		if !oneWay {
			from, to, _ = strings.Cut(rule, "-")
			w.blocked[[2]string{to, from}] = true
		}
		w.blocked[[2]string{from, to}] = true
	}
	for _, e := range w.endpoints {
		e.updateLinks()
	}
}

func (e *firewalledEndpoint) Send(to string, ch transport.Channel, msg []byte) error {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	if e.net.blocked[[2]string{e.Name(), to}] {
		return nil
	}
	return e.Endpoint.Send(to, ch, msg)
}

func (e *firewalledEndpoint) Link(peers []string) {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	e.wanted = peers
	e.updateLinks()
}

func (e *firewalledEndpoint) updateLinks() {
	e.Endpoint.Link(slices.DeleteFunc(slices.Clone(e.wanted), func(peer string) bool {
		return e.net.blocked[[2]string{e.Name(), peer}] || e.net.blocked[[2]string{peer, e.Name()}]
	}))
}

func (e *firewalledEndpoint) Members() ([]transport.Member, <-chan struct{}) {
	members, changed := e.Endpoint.Members()
	for i := range members {
		if members[i].Name == e.failed {
			members[i].State = transport.Failed
		}
	}
	return members, changed
}

// confirm writes a value on a node, and checks that all nodes confirm it in time and have it.
func (w *firewalledNet) confirm(writer, value string, limit time.Duration) {
	w.t.Helper()
	n := w.nodes[writer]
	n.Set(w.t, writer, value)
	if err := n.Confirm(within(w.t, limit), gossip.All); err != nil {
		w.t.Fatalf("%s: Confirm of %q within %v: %v", writer, value, limit, err)
	}
	for name, other := range w.nodes {
		if !other.Has(writer, value)() {
			w.t.Errorf("%s confirmed %q, but %s lacks it", writer, value, name)
		}
	}
}

// wantLacking checks that a node cannot confirm its writes, and which members it names.
func (w *firewalledNet) wantLacking(writer string, copies gossip.Copies, names ...string) {
	w.t.Helper()
	err := w.nodes[writer].Confirm(within(w.t, 10*time.Second), copies)
	if e, ok := errors.AsType[*gossip.ConfirmError](err); !ok || !slices.Equal(e.Lacking, names) || e.Have != len(w.nodes)-len(names) {
		w.t.Errorf("%s: Confirm(%d) = %v, want it to lack exactly %q", writer, copies, err, names)
	}
}

// countAsks counts the ASK messages from now on.
func (w *firewalledNet) countAsks() *atomic.Int64 {
	var n atomic.Int64
	w.Tap(func(_, _ string, _ transport.Channel, msg []byte) {
		if m, err := codec.Decode(msg); err == nil && m.Kind == message.Ask {
			n.Add(1)
		}
	})
	return &n
}

const unreachableWarning = "cannot reach live members directly"

// Members confirm through other nodes. The first confirmation has to find a route, and later ones
// take only a few round trips.
func TestConfirmThroughOtherNodes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ nodes, rules string }{
		"a pair is cut":            {"a b c", "a-c"},
		"requests are lost":        {"a b c", "a>c"},
		"answers are lost":         {"a b c", "c>a"},
		"one node joins two pairs": {"a b c d e", "a-d a-e b-d b-e"},
		"a chain":                  {"a b c d e", "a-c a-d a-e b-d b-e c-e"},
	} {
		for _, when := range []string{"before the start", "later"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					w := newFirewalledNet(t, time.Millisecond)
					if when != "later" {
						w.block(strings.Fields(tt.rules)...)
					}
					w.startAll(strings.Fields(tt.nodes)...)
					w.block(strings.Fields(tt.rules)...)
					w.confirm("a", "first", time.Second)
					for i := range 5 {
						w.confirm("a", fmt.Sprint(i), 200*time.Millisecond)
					}
					w.wantLacking("a", gossip.Copies(len(w.nodes)+1)) // no node counts twice
					fixture.CheckInvariants(t, w.nodes["a"], w.nodes["b"], w.nodes["c"])
				})
			})
		}
	}
}

// A relay also works over a link that keeps breaking, and without any links.
func TestConfirmOverLossyPair(t *testing.T) {
	for _, roundsOnly := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			w := newFirewalledNet(t, time.Millisecond)
			for _, name := range []string{"a", "b", "c"} {
				w.start(name, func(c *gossip.Config) { c.RoundsOnly = roundsOnly })
			}
			time.Sleep(5 * time.Second)
			w.SetLink("a", "c", memnet.Faults{Loss: 1, Streams: true})
			w.SetLink("c", "a", memnet.Faults{Loss: 1, Streams: true})
			w.confirm("a", "v", time.Second)
		})
	}
}

// A link that has just delivered a write, and then stalls without breaking, does not delay the relay.
func TestConfirmAroundStalledLink(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newFirewalledNet(t, time.Millisecond)
		w.startAll("a", "b", "c")
		w.confirm("a", "first", time.Second)
		w.mu.Lock()
		w.blocked[[2]string{"a", "c"}] = true
		w.mu.Unlock()
		w.confirm("a", "second", time.Second)
	})
}

// In a large cluster, a write is confirmed even if only the pairs with links can talk.
func TestConfirmAlongLinks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newFirewalledNet(t, time.Millisecond)
		names := nodeNames(24)
		w.startAll(names...)
		var rules []string
		for i, name := range names {
			links := w.endpoints[name].Links(nil)
			for _, other := range names[:i] {
				if !slices.ContainsFunc(links, func(l transport.Link) bool { return l.Peer == other }) {
					rules = append(rules, name+"-"+other)
				}
			}
		}
		if len(rules) < 100 {
			t.Fatalf("only %d pairs have no link", len(rules))
		}
		w.block(rules...)
		w.confirm(names[0], "first", 2*time.Second)
		w.confirm(names[0], "second", 200*time.Millisecond)
	})
}

// A member that the writer regards as failed confirms if it is running.
func TestConfirmByFailedMember(t *testing.T) {
	for _, rules := range [][]string{nil, {"a-c"}} {
		bubble.Test(t, func(t *testing.T) {
			w := newFirewalledNet(t, time.Millisecond)
			w.block(rules...)
			a := w.start("a", func(c *gossip.Config) { c.Transport.(*firewalledEndpoint).failed = "c" })
			w.startAll("b", "c")
			if got := memberState(a, "c"); got != transport.Failed {
				t.Fatalf("c is %v, want it to be failed", got)
			}
			w.confirm("a", "v", 2*time.Second)
		})
	}
}

// A relayed confirmation waits for the member's disk.
func TestRelayedConfirmWaitsForDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newFirewalledNet(t, time.Millisecond)
		var disk faultyDisk
		c := w.start("c", fixture.Dir(t.TempDir()), disk.use)
		w.startAll("a", "b")
		w.block("a-c")
		release := disk.hold()
		w.nodes["a"].Set(t, "k", "v")
		w.wantLacking("a", gossip.All, "c")
		if !c.Has("k", "v")() {
			t.Error("the write has not reached c")
		}
		release()
		fixture.Must(t, w.nodes["a"].Confirm(within(t, time.Second), gossip.All))
	})
}

// After a member has restarted behind a cut, it still counts, and its earlier confirmation does not.
func TestRelayedConfirmAfterRestart(t *testing.T) {
	for _, writes := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			w := newFirewalledNet(t, time.Millisecond)
			w.startAll("a", "b", "c")
			w.nodes["c"].Set(t, "c", "old")
			w.block("a-c")
			w.confirm("a", "v", time.Second)

			fixture.Must(t, w.nodes["c"].Close())
			if writes { // a learns of the restart through b
				w.start("c").Set(t, "c", "new")
				time.Sleep(3 * time.Second)
				fixture.Must(t, w.nodes["c"].Close())
			}
			w.block("a-c", "b-c")
			time.Sleep(time.Second)
			c := w.start("c")
			w.wantLacking("a", gossip.All, "c")

			w.block("a-c")
			if err := w.nodes["a"].Confirm(within(t, 10*time.Second), gossip.All); err != nil || !c.Has("a", "v")() {
				t.Errorf("Confirm = %v, want nil and the write on the new incarnation", err)
			}
		})
	}
}

// Views and Explain reach a member through other nodes.
func TestDiagnosticsThroughOtherNodes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newFirewalledNet(t, time.Millisecond)
		w.startAll("a", "b", "c")
		a := w.nodes["a"]
		w.confirm("a", "v", time.Second)
		w.block("a-c")
		if v := a.Views(t.Context())[2]; v.Error != "" || v.Received == 0 {
			t.Errorf("view of c = %+v, want its report", v)
		}
		if e, err := a.Explain(t.Context(), "s", "a", "c"); err != nil || e.Cause != gossip.CauseShown {
			t.Errorf("Explain = %v, %v; want that c shows the key", e, err)
		}
	})
}

// Both ends of a cut report it in their logs, status, views, and metrics, until it ends.
func TestUnreachablePairIsReported(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"a-c", "a>c"} {
		for end, line := range map[string]string{"heals": "directly reachable again", "crashes": "no longer answer through other nodes"} {
			t.Run(rule+"/"+end, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					w := newFirewalledNet(t, 50*time.Millisecond)
					w.startAll("a", "b", "c")
					w.block(rule)
					time.Sleep(40 * time.Second)
					for name, want := range map[string][]string{"a": {"c"}, "b": nil, "c": {"a"}} {
						if got := w.nodes[name].Status().Unreachable; !slices.Equal(got, want) {
							t.Errorf("%s: Unreachable = %q, want %q", name, got, want)
						}
					}
					if got := w.nodes["b"].Views(t.Context())[0].Unreached; !slices.Equal(got, []string{"c"}) {
						t.Errorf("view of a: Unreached = %q, want c", got)
					}
					if got := fixture.Sum(t, w.registry, "scuttlebutt_peer_unreachable", `node="a"`, `peer="c"`); got != 1 {
						t.Errorf("the metric for a and c = %v, want 1", got)
					}
					time.Sleep(3 * time.Minute)
					if lines := w.log.Lines(unreachableWarning); len(lines) != 2 || len(w.log.Lines("node=a peers=[c]")) != 1 {
						t.Errorf("warnings = %q, want one from each end", lines)
					}

					if end == "heals" {
						w.block()
					} else {
						fixture.Must(t, w.nodes["c"].Close())
					}
					fixture.Eventually(t, 40*time.Second, "a logs the end", func() bool {
						return slices.ContainsFunc(w.log.Lines(line), func(l string) bool { return strings.Contains(l, "node=a peers=[c]") })
					})
					if got := fixture.Sum(t, w.registry, "scuttlebutt_peer_unreachable", `node="a"`); got != 0 {
						t.Errorf("the metric after the end = %v, want 0", got)
					}
				})
			})
		}
	}
}

// Nodes that are distant, start, leave, crash, or lose some messages are not reported as unreachable.
func TestNoFalseUnreachableWarnings(t *testing.T) {
	for _, delay := range []time.Duration{time.Millisecond, 1250 * time.Millisecond} {
		bubble.Test(t, func(t *testing.T) {
			w := newFirewalledNet(t, delay)
			w.SetFaults(memnet.Faults{MinDelay: delay, Loss: 0.2})
			w.startAll("a", "b", "c", "d")
			for _, event := range []func(){
				func() { fixture.Must(t, w.nodes["c"].Close()) },
				func() { w.start("c") },
				func() { fixture.Must(t, w.nodes["d"].Leave(t.Context())) },
				func() { w.start("e") },
				func() { w.block("a-b"); time.Sleep(10 * time.Second); w.block() },
			} {
				event()
				w.nodes["a"].Set(t, "k", "v")
				_ = w.nodes["a"].Confirm(within(t, 20*time.Second), gossip.All) // fails while c is down
				time.Sleep(40 * time.Second)
			}
			if lines := w.log.Lines(unreachableWarning); len(lines) > 0 {
				t.Errorf("delay %v: got warnings %q", delay, lines)
			}
		})
	}
}

// Relaying and probing cost nothing while all nodes answer, whether they are near or far.
func TestHealthyNetworkRelaysNothing(t *testing.T) {
	for _, tt := range []struct {
		nodes int
		delay time.Duration
	}{{3, time.Millisecond}, {3, 1250 * time.Millisecond}, {20, 125 * time.Millisecond}} {
		bubble.Test(t, func(t *testing.T) {
			w := newFirewalledNet(t, tt.delay)
			names := nodeNames(tt.nodes)
			w.startAll(names...)
			time.Sleep(10 * time.Second)
			asks := w.countAsks()
			for i := range 5 {
				w.confirm(names[i%3], fmt.Sprint(i), 10*time.Second)
				time.Sleep(2 * time.Second)
			}
			if got := asks.Load(); got > 0 {
				t.Errorf("%d nodes with a delay of %v sent %d ASK messages, want 0", tt.nodes, tt.delay, got)
			}
		})
	}
}

// A node drops relay packets with an invalid route or content, and forwards none of them.
func TestInvalidRelayPackets(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newFirewalledNet(t, time.Millisecond)
		w.startAll("a", "b", "c")
		b := w.nodes["b"].Status().Self
		type packet struct {
			Op      string
			From    clock.Replica
			Path    []string
			Message []byte
		}
		packets := []packet{
			{"pong", b, nil, nil},
			{"pong", b, []string{"a", "c"}, nil},
			{"ping", b, []string{"c", "a"}, nil},
			{"ping", b, []string{"b", "a", "c", "a"}, nil},
			{"search", b, []string{"b", "a"}, nil},
			{"message", b, []string{"b", "a", "c"}, []byte("junk")},
			{"message", b, []string{"b", "a"}, codec.Encode(&message.Message{Kind: message.Prune, From: b})},
			{"message", b, []string{"b", "a"}, codec.Encode(&message.Message{Kind: message.Receipt, From: w.nodes["c"].Status().Self})},
		}
		asks := w.countAsks()
		for _, p := range packets {
			note, err := json.Marshal(p)
			fixture.Must(t, err)
			w.Inject("a", transport.Stream, codec.Encode(&message.Message{Kind: message.Ask, From: b, Note: note}))
		}
		synctest.Wait()
		if got := fixture.Sum(t, w.registry, "scuttlebutt_dropped_total", `node="a"`); got != float64(len(packets)) || asks.Load() > 0 {
			t.Errorf("a dropped %v packets and sent %d, want %d and 0", got, asks.Load(), len(packets))
		}
	})
}
