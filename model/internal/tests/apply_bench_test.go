package tests

import (
	"context"
	"encoding/binary"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkApply measures how fast each model applies the updates of 8 nodes that take turns
// writing 1,000 keys.
func BenchmarkApply(b *testing.B) {
	for _, bb := range []struct {
		name  string
		fresh func() model.Handle
		write func(m model.Handle, i int) error
	}{
		{"Map", func() model.Handle { return new(model.Map[[]byte]) }, func(m model.Handle, i int) error {
			return m.(*model.Map[[]byte]).Set(ctx, benchKey(i), binary.BigEndian.AppendUint64(nil, uint64(i)))
		}},
		{"Counter", func() model.Handle { return new(model.Counter) }, func(m model.Handle, i int) error {
			return m.(*model.Counter).Add(ctx, benchKey(i), int64(i%7)-2)
		}},
		{"Set", func() model.Handle { return new(model.Set[string]) }, func(m model.Handle, i int) error {
			if s := m.(*model.Set[string]); i%5 == 0 {
				return s.Remove(ctx, "set", benchKey(i))
			} else {
				return s.Add(ctx, "set", benchKey(i))
			}
		}},
		{"Register", func() model.Handle { return new(model.Register[int]) }, func(m model.Handle, i int) error {
			return m.(*model.Register[int]).Set(ctx, benchKey(i), i)
		}},
		{"Log", func() model.Handle { return new(model.Log[int]) }, func(m model.Handle, i int) error {
			if l := m.(*model.Log[int]); i%5000 == 0 {
				return l.Truncate(ctx, benchKeys)
			} else {
				return l.Append(ctx, i)
			}
		}},
		{"Presence", func() model.Handle { return new(model.Presence[int]) }, func(m model.Handle, i int) error {
			return m.(*model.Presence[int]).Set(ctx, i)
		}},
	} {
		b.Run(bb.name, func(b *testing.B) {
			updates := benchUpdates(b, bb.fresh, bb.write)
			b.ReportAllocs()
			for n := 0; b.Loop(); n++ {
				b.StopTimer()
				m := bb.fresh()
				testhost.Attach(m)
				b.StartTimer()
				for _, u := range updates {
					m.Apply(u)
				}
			}
			b.ReportMetric(float64(b.N*len(updates))/b.Elapsed().Seconds(), "updates/s")
		})
	}
}

const (
	benchNodes = 8
	benchKeys  = 1000
	benchEach  = 25 * benchKeys // updates per node
)

var ctx = context.Background()

func benchKey(i int) string { return fmt.Sprint("key/", i%benchKeys) }

// benchUpdates returns the updates of nodes that occasionally sync with each other, in the order in
// which another node receives them.
func benchUpdates(b *testing.B, fresh func() model.Handle, write func(m model.Handle, i int) error) []*model.Update {
	b.Helper()
	var hosts [benchNodes]*testhost.Host
	for i := range hosts {
		hosts[i] = testhost.Attach(fresh())
		hosts[i].Replica = clock.Replica{Node: fmt.Sprint("node-", i), Epoch: 1_700_000_000_000}
	}
	var all []*model.Update
	for round := range benchEach / benchKeys {
		for n, h := range hosts {
			begin := len(h.Log)
			for i := range benchKeys {
				if err := write(h.Model.(model.Handle), round*benchKeys+i*(n+1)); err != nil {
					b.Fatal(err)
				}
			}
			fresh := h.Log[begin:len(h.Log):len(h.Log)]
			all = append(all, fresh...)
			if o := hosts[(n+1)%benchNodes]; round%4 == 0 {
				for _, u := range fresh {
					o.Receive(u)
				}
			}
		}
	}
	return all
}
