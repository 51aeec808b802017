//go:build long

package network

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const shapeItems = 10_000

var shapeValue = strings.Repeat("v", 100)

// A shape attaches a node's models. It returns functions that write item i, and count the items.
type shape func(b *testing.B, n *fixture.Node) (write func(i int) error, count func() int)

// BenchmarkShapes writes 10,000 items of 120 bytes in several shapes. It reports the time per item
// until a peer has them, until a new node has fetched them from that peer, and until the peer has
// loaded them after a restart. An item of "typing" is one character.
func BenchmarkShapes(b *testing.B) {
	for _, tt := range []struct {
		name  string
		shape shape
		opts  []fixture.Option
	}{
		{name: "plain", shape: inSpaces(1)},
		{name: "spaces", shape: inSpaces(500)},
		{name: "edits", shape: inEdits},
		{name: "set", shape: inSet},
		{name: "counters", shape: inCounters},
		{name: "registers", shape: inRegisters},
		{name: "log", shape: inLog},
		{name: "list", shape: inList},
		{name: "text", shape: inText(shapeItem(0))},
		{name: "typing", shape: inText("x")},
		{name: "signed", shape: inSpaces(1), opts: []fixture.Option{fixture.Signed}},
	} {
		b.Run(tt.name, func(b *testing.B) {
			totals := map[string]float64{}
			for b.Loop() {
				measureShape(b, tt.shape, append(tt.opts, flowOff), totals)
			}
			for unit, total := range totals {
				b.ReportMetric(total/float64(b.N*shapeItems), unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// measureShape takes a new cluster through the three steps, and adds their costs to totals.
func measureShape(b *testing.B, attach shape, opts []fixture.Option, totals map[string]float64) {
	dir := b.TempDir()
	stored := append([]fixture.Option{func(c *gossip.Config) {
		c.Dir = dir
		c.Sync = gossip.SyncNever
	}}, opts...)
	finish := func(unit string, start time.Time, count func() int) {
		poll(time.Millisecond, func() bool { return count() == shapeItems })
		totals[unit] += float64(time.Since(start))
	}

	net := memnet.New(memnet.Config{})
	writer := fixture.StartBare(b, net, "writer", opts...)
	peer := fixture.StartBare(b, net, "peer", stored...)
	write, _ := attach(b, writer)
	_, count := attach(b, peer)
	fixture.Must(b, writer.Synced(b.Context()))
	start := time.Now()
	for i := range shapeItems {
		fixture.Must(b, write(i))
	}
	finish("write-ns/item", start, count)
	fixture.Must(b, writer.Leave(b.Context()))

	sent := net.Counters().SentBytes
	start = time.Now()
	newcomer := fixture.StartBare(b, net, "newcomer", opts...)
	_, count = attach(b, newcomer)
	finish("join-ns/item", start, count)
	totals["join-B/item"] += float64(net.Counters().SentBytes - sent)
	fixture.Must(b, newcomer.Close())
	fixture.Must(b, peer.Close())

	start = time.Now()
	peer = fixture.StartBare(b, memnet.New(memnet.Config{}), "peer", stored...)
	_, count = attach(b, peer)
	finish("restart-ns/item", start, count)
	fixture.Must(b, peer.Close())
}

func shapeItem(i int) string { return shortKey(i) + shapeValue }

// inSpaces writes to several maps in turn.
func inSpaces(spaces int) shape {
	return func(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
		maps := make([]model.Map[string], spaces)
		for i := range maps {
			fixture.Must(b, n.Attach(fmt.Sprint("s", i), &maps[i]))
		}

		write := func(i int) error { return maps[i%spaces].Set(b.Context(), shortKey(i), shapeValue) }
		count := func() (sum int) {
			for i := range maps {
				sum += maps[i].Len()
			}
			return sum
		}
		return write, count
	}
}

// inEdits writes 1,000 keys at a time.
func inEdits(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
	const batch = 1000
	var m model.Map[string]
	fixture.Must(b, n.Attach("s", &m))
	write := func(first int) error {
		if first%batch != 0 {
			return nil
		}
		return m.Edit(b.Context(), func(e *model.MapEdit[string]) error {
			for i := range batch {
				if err := e.Set(shortKey(first+i), shapeValue); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return write, m.Len
}

func inSet(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
	var m model.Set[string]
	fixture.Must(b, n.Attach("s", &m))
	write := func(i int) error { return m.Add(b.Context(), "set", shapeItem(i)) }
	return write, func() int { return m.Len("set") }
}

func inCounters(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
	var m model.Counter
	fixture.Must(b, n.Attach("s", &m))
	write := func(i int) error { return m.Add(b.Context(), shapeItem(i), 1) }
	return write, m.Len
}

func inRegisters(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
	var m model.Register[string]
	fixture.Must(b, n.Attach("s", &m))
	write := func(i int) error { return m.Set(b.Context(), shortKey(i), shapeValue) }
	return write, m.Len
}

func inLog(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
	var m model.Log[string]
	fixture.Must(b, n.Attach("s", &m))
	write := func(i int) error { return m.Append(b.Context(), shapeItem(i)) }
	return write, m.Len
}

func inList(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
	var m model.List[string]
	fixture.Must(b, n.Attach("s", &m))
	write := func(i int) error { return m.Append(b.Context(), "list", shapeItem(i)) }
	return write, func() int { return m.Len("list") }
}

// inText appends the same item to a text each time.
func inText(item string) shape {
	return func(b *testing.B, n *fixture.Node) (func(int) error, func() int) {
		var m model.Text
		fixture.Must(b, n.Attach("s", &m))
		write := func(i int) error { return m.Insert(b.Context(), "text", i*len(item), item) }
		return write, func() int { return m.Len("text") / len(item) }
	}
}
