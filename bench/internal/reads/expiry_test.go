package reads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	massValues   = 200_000
	massFillTime = 3 * time.Second        // from the first write until all values expire
	massWindow   = 500 * time.Millisecond // how long calls are timed from then on
	massPause    = 100 * time.Microsecond // between calls
)

// massModels are the spaces of a node. Each has ten live keys with a long TTL.
type massModels struct {
	m, other model.Map[string]
	counter  model.Counter
}

// BenchmarkMassExpiry times calls for live keys while many values expire. Use -benchtime=5x.
func BenchmarkMassExpiry(b *testing.B) {
	ctx := b.Context()
	update := func(m *model.Map[string]) error {
		return m.SetIf(ctx, "live/0", "v", time.Hour, func(string, bool) error { return nil })
	}
	for _, c := range []struct {
		name      string
		inCounter bool // the counter has the values that expire, instead of the map
		call      func(*massModels) error
	}{
		{name: "Get", call: func(s *massModels) error { s.m.Get("live/0"); return nil }},
		{name: "Prefix", call: func(s *massModels) error {
			for range s.m.Prefix("live/") {
			}
			return nil
		}},
		{name: "SetIf", call: func(s *massModels) error { return update(&s.m) }},
		{name: "Counter.Value", inCounter: true, call: func(s *massModels) error { s.counter.Value("live/0"); return nil }},
		{name: "SetIf in another space", call: func(s *massModels) error { return update(&s.other) }},
		{name: "Len of another space", call: func(s *massModels) error { s.other.Len(); return nil }},
		{name: "Len", call: func(s *massModels) error { s.m.Len(); return nil }},
	} {
		b.Run(c.name, func(b *testing.B) {
			var longest []time.Duration
			for b.Loop() {
				d, err := longestDuringExpiry(ctx, c.inCounter, c.call)
				if err != nil {
					b.Fatal(err)
				}
				longest = append(longest, d)
			}
			slices.Sort(longest)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(longest[len(longest)/2].Seconds()*1000, "longest-ms")
		})
	}
}

// longestDuringExpiry returns the longest time that call takes during a mass expiry on a new node.
func longestDuringExpiry(ctx context.Context, inCounter bool, call func(*massModels) error) (longest time.Duration, err error) {
	node, err := gossip.Start(ctx, gossip.Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, node.Close()) }()

	s := new(massModels)
	err = errors.Join(node.Attach("m", &s.m), node.Attach("other", &s.other), node.Attach("counter", &s.counter))
	for i := range 10 {
		key := fmt.Sprint("live/", i)
		err = errors.Join(err, s.m.SetTTL(ctx, key, "v", time.Hour), s.other.SetTTL(ctx, key, "v", time.Hour),
			s.counter.AddTTL(ctx, key, 1, time.Hour))
	}

	deadline := time.Now().Add(massFillTime)
	for i := 0; i < massValues && err == nil; i++ { // a TTL that is not positive fails the run
		if inCounter {
			err = s.counter.AddTTL(ctx, fmt.Sprint("dead/", i), 1, time.Until(deadline))
		} else {
			err = s.m.SetTTL(ctx, fmt.Sprint("dead/", i), "v", time.Until(deadline))
		}
	}
	if err = errors.Join(err, call(s)); err != nil { // the first Prefix sorts the keys
		return 0, err
	}

	time.Sleep(time.Until(deadline))
	for end := time.Now().Add(massWindow); err == nil && time.Now().Before(end); time.Sleep(massPause) {
		begin := time.Now()
		err = call(s)
		longest = max(longest, time.Since(begin))
	}
	return longest, err
}
