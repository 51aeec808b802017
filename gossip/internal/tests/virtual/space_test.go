package virtual

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// firstWriteWins is a model of another type than a map: the first write of a key stays.
type firstWriteWins struct {
	host model.Host
	keys map[string]*model.Update
}

func (*firstWriteWins) Type() string { return "other" }

func (o *firstWriteWins) Bind(h model.Host) error {
	o.host, o.keys = h, map[string]*model.Update{}
	return nil
}

func (o *firstWriteWins) Apply(u *model.Update) model.Effect {
	old := o.keys[string(u.Key)]
	switch {
	case old != nil && o.Supersedes(old, u):
		return model.Effect{Redundant: true}
	case old != nil && old.Dot == u.Dot:
		return model.Effect{}
	}
	o.keys[string(u.Key)] = u
	if old == nil {
		return model.Effect{}
	}
	return model.Effect{Superseded: []*model.Update{old}}
}

func (o *firstWriteWins) Discard(u *model.Update) { delete(o.keys, string(u.Key)) }

func (o *firstWriteWins) Supersedes(a, b *model.Update) bool {
	return bytes.Equal(a.Key, b.Key) && (a.Time < b.Time || a.Time == b.Time && a.Dot.Compare(b.Dot) < 0)
}

func (o *firstWriteWins) set(t *testing.T, key string) {
	t.Helper()
	err := o.host.Write(t.Context(), true, func(tx *model.Tx) error {
		tx.Put(model.Draft{Key: []byte(key), Value: []byte("v")})
		return nil
	})
	fixture.Must(t, err)
}

// A detached handle reads as empty and refuses writes, its watches end, and the node
// still passes on what others write, which is all there when the space is attached
// again.
func TestDetach(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b, c := fixture.Start(t, net, "a"), fixture.Start(t, net, "b"), fixture.Start(t, net, "c")
		net.SetLink("a", "c", memnet.Faults{Loss: 1, Streams: true}) // all goes over b
		net.SetLink("c", "a", memnet.Faults{Loss: 1, Streams: true})
		const many = 3000
		for i := range many {
			a.Set(t, fmt.Sprint("k", i), "v")
		}
		_ = a.Map.Delete(t.Context(), "k0")
		fixture.Eventually(t, time.Minute, "c has all", func() bool { return c.Map.Len() == many-1 })
		w := logWatch(t.Context(), &b.Map, model.WatchConfig{})
		b.Set(t, "last", "v")
		fixture.Must(t, b.Detach("s"))
		<-w.ended
		if got := w.take(); !strings.HasSuffix(got, " last=v") || strings.Count(got, "=") != 1 { // after thousands of writes one may wait
			t.Errorf("the watch has shown %s, want what was written before", got)
		}
		<-logWatch(t.Context(), &b.Map, withState).ended
		if _, ok := b.Map.Get("k1"); ok || b.Map.Len() != 0 {
			t.Errorf("detached: k1 is there: %v, %d keys", ok, b.Map.Len())
		}
		for key := range b.Map.All() {
			t.Errorf("detached: All has %q", key)
		}
		for what, err := range map[string]error{
			"Set": b.Map.Set(t.Context(), "k", "v"), "TrySet": b.Map.TrySet(t.Context(), "k", "v"), "Delete": b.Map.Delete(t.Context(), "k1"),
			"Update": b.Map.Update(t.Context(), "k", func(string, bool) string { t.Error("f was called"); return "" }),
		} {
			if !errors.Is(err, model.ErrDetached) {
				t.Errorf("%s: %v, want ErrDetached", what, err)
			}
		}
		if err := b.Detach("s"); !errors.Is(err, gossip.ErrNotAttached) {
			t.Errorf("detached twice: %v", err)
		}
		a.Set(t, "k1", "new")
		_ = a.Map.Delete(t.Context(), "k2")
		_ = a.Map.SetTTL(t.Context(), "short", "v", 20*time.Second)
		fixture.Eventually(t, time.Minute, "c has what was written meanwhile", c.Has("k1", "new"))
		fixture.CheckInvariants(t, b)
		if err := b.Attach("s", &b.Map); err == nil {
			t.Error("a handle was attached twice")
		}
		time.Sleep(30 * time.Second)
		var again model.Map[string]
		fixture.Must(t, b.Attach("s", &again))
		if again.Len() != c.Map.Len() || !fixture.Has(&again, "k1", "new")() || !fixture.Has(&again, "last", "v")() || !fixture.Has(&again, "short", "")() {
			t.Errorf("attached again: %d keys, c has %d", again.Len(), c.Map.Len())
		}
		fixture.Must(t, again.Set(t.Context(), "after", "v"))
		fixture.Eventually(t, time.Minute, "it is written to again", c.Has("after", "v"))
		fixture.CheckInvariants(t, b)
	})
}

// Detaching while others read, write and watch.
func TestDetachConcurrently(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a")
		for i := range 5000 {
			a.Set(t, fmt.Sprint("k", i), "v")
		}
		done := make(chan error, 3)
		go func() {
			for n := a.Map.Len(); n > 0; n = a.Map.Len() {
				_, _ = a.Map.Get("k7")
			}
			done <- nil
		}()
		go func() {
			var err error
			for err == nil {
				err = a.Map.SetTTL(t.Context(), "k", "v", time.Second)
			}
			done <- err
		}()
		go func() {
			for range a.Map.Watch(t.Context(), withState) {
			}
			done <- nil
		}()
		fixture.Must(t, a.Detach("s"))
		for range cap(done) {
			if err := <-done; err != nil && !errors.Is(err, model.ErrDetached) {
				t.Error(err)
			}
		}
	})
}

// A space keeps its type on a node, and is refused another one that is known elsewhere.
func TestOtherTypeIsRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.StartBare(t, net, "b")
		wrong := func(n *fixture.Node, where string) {
			t.Helper()
			var o firstWriteWins
			if err := n.Attach("s", &o); !errors.Is(err, gossip.ErrModelType) || !strings.Contains(err.Error(), where) {
				t.Errorf("%v, want that it %s", err, where)
			}
			if err := n.Attach("free"+where, &o); err != nil { // the refused handle is still good
				t.Error(err)
			}
		}
		time.Sleep(10 * time.Second)
		wrong(b, `"s" is a map at a, but the new model is a other`)
		fixture.Must(t, a.Detach("s"))
		wrong(a, `"s" was a map on this node, but the new model is a other`)
		time.Sleep(10 * time.Second)
		var o firstWriteWins
		if err := b.Attach("s", &o); err != nil {
			t.Errorf("nobody attaches it any more: %v", err)
		}
	})
}

// TestUndecodable: a value that another program wrote as another type is logged, with its
// writer, and counted.
func TestUndecodable(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		net, registry := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry()
		a := fixture.StartBare(t, net, "a")
		b := fixture.Start(t, net, "b", fixture.Metrics(registry), log.Use)
		var text model.Map[string]
		var number model.Map[int]
		fixture.Must(t, a.Attach("mixed", &text))
		fixture.Must(t, b.Attach("mixed", &number))
		fixture.Must(t, text.Set(t.Context(), "k", "v"))
		fixture.Eventually(t, time.Minute, "it is there", func() bool { return number.Len() == 1 })
		if v, ok := number.Get("k"); ok {
			t.Errorf("a string is the number %d", v)
		}
		if n := fixture.Scrape(t, registry)[`scuttlebutt_undecodable_total{node="b"}`]; n != 1 {
			t.Errorf("counted %v times", n)
		}
		b.Close() // waits for its lines
		if l := log.String(); strings.Count(l, "cannot decode a value") != 1 || !strings.Contains(l, "space=mixed") || !strings.Contains(l, "writer=a") {
			t.Errorf("logged:\n%s", l)
		}
	})
}

// Two types that are found out later: it is counted, logged and shown, the nodes go on,
// nothing is repaired, and it is over when one of them gives in.
func TestModelTypeConflict(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		net, registry := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry()
		a := fixture.Start(t, net, "a", fixture.Metrics(registry), log.Use)
		net.Partition([]string{"a"}) // before b begins to gossip, or it might hear what type a has
		b := fixture.StartBare(t, net, "b")
		var good model.Map[string]
		var o firstWriteWins
		for space, h := range map[string]model.Handle{"s": &o, "good": &good} {
			fixture.Must(t, b.Attach(space, h))
		}
		var here model.Map[string]
		fixture.Must(t, a.Attach("good", &here))
		o.set(t, "k")
		time.Sleep(time.Millisecond)
		a.Set(t, "k", "v") // the last one for a map, but not the first one
		net.Heal()
		conflict := func(n *fixture.Node) string {
			for _, s := range n.Status().Spaces {
				if s.Space == "s" {
					return s.Conflict
				}
			}
			return ""
		}
		fixture.Eventually(t, time.Minute, "both see it", func() bool { return conflict(a) == "other at b" && conflict(b) == "map at a" })
		if as, bs := a.Status().Spaces[1], b.Status().Spaces[1]; as.Space != "s" || as.Hash == bs.Hash {
			t.Fatal("the two types are meant to make different things of the updates")
		}
		fixture.Must(t, good.Set(t.Context(), "k", "v"))
		fixture.Eventually(t, time.Minute, "other spaces go on", fixture.Has(&here, "k", "v"))
		time.Sleep(5 * time.Minute)
		got := fixture.Scrape(t, registry)
		if n := got[`scuttlebutt_type_conflicts_total{node="a"}`]; n != 1 {
			t.Errorf("counted %v times", n)
		}
		if n := got[`scuttlebutt_repairs_total{node="a"}`] + float64(b.Status().Stats.Repairs); n != 0 {
			t.Errorf("%v repairs", n)
		}
		if n := strings.Count(log.String(), "model type conflict"); n != 1 {
			t.Errorf("logged %d times:\n%s", n, &log)
		}
		fixture.Must(t, b.Detach("s"))
		fixture.Eventually(t, time.Minute, "it is over", func() bool { return conflict(a) == "" })
	})
}

// hostedMap is a map that keeps its host, so that a test can write and watch below the map's API.
type hostedMap struct {
	*model.Map[string]
	host model.Host
}

func (m *hostedMap) Bind(h model.Host) error {
	m.host = h
	return m.Map.Bind(h)
}

// startWithLimits starts a node whose map has limits.
func startWithLimits(t *testing.T, net *memnet.Network, name string, cfg gossip.SpaceConfig, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	p := fixture.StartBare(t, net, name, opts...)
	fixture.Must(t, p.AttachWith("s", &p.Map, cfg))
	return p
}

// A full space refuses what makes it larger, and takes everything else.
func TestQuota(t *testing.T) {
	long := strings.Repeat("x", 40)
	for name, tt := range map[string]struct {
		cfg  gossip.SpaceConfig
		full string // in the error
	}{
		"keys":  {gossip.SpaceConfig{MaxKeys: 3}, `"s" has 3 of at most 3 keys`},
		"bytes": {gossip.SpaceConfig{MaxBytes: 3 * (2 + 40)}, `"s" has 126 of at most 126 bytes`},
		"both":  {gossip.SpaceConfig{MaxKeys: 3, MaxBytes: 1 << 20}, `"s" has 3 of at most 3 keys`},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				a := startWithLimits(t, memnet.New(memnet.Config{}), "a", tt.cfg)
				refused := func(what string, err error) {
					t.Helper()
					if !errors.Is(err, gossip.ErrQuota) {
						t.Errorf("%s: %v, want ErrQuota", what, err)
					}
				}
				for i := range 3 {
					a.Set(t, fmt.Sprint("k", i), long)
				}
				err := a.Map.Set(t.Context(), "k3", long)
				if refused("one more", err); !strings.Contains(err.Error(), tt.full) {
					t.Errorf("the error is %q, want that %s", err, tt.full)
				}
				refused("TrySet", a.Map.TrySet(t.Context(), "k3", long))
				refused("SetTTL", a.Map.SetTTL(t.Context(), "k3", long, time.Second))
				refused("Update", a.Map.Update(t.Context(), "k3", func(string, bool) string { return long }))
				if a.Map.Len() != 3 || !a.Has("k3", "")() {
					t.Errorf("%d keys after refused writes", a.Map.Len())
				}
				a.Set(t, "k0", strings.ToUpper(long))
				a.Set(t, "k1", "shorter")
				if err := a.Map.SetTTL(t.Context(), "k0", long, time.Second); err != nil {
					t.Errorf("one that expires in the place of one that does not: %v", err)
				}
				if err := a.Map.Delete(t.Context(), "k2"); err != nil {
					t.Errorf("delete: %v", err)
				}
				a.Set(t, "k3", "v") // there is room again
				time.Sleep(2 * time.Second)
				if tt.cfg.MaxKeys > 0 {
					a.Set(t, "k4", "v") // in the place of what has expired
				}
				fixture.CheckInvariants(t, a)
				if s := a.Status().Spaces[0]; s.Refused != 4 || s.Limits.MaxKeys != tt.cfg.MaxKeys || s.Limits.MaxBytes != tt.cfg.MaxBytes {
					t.Errorf("status: %+v", s)
				}
			})
		})
	}
}

// Others' writes are always taken, and the way back below the limit is open.
func TestQuotaDoesNotBreakReplication(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, registry := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry()
		small := startWithLimits(t, net, "small", gossip.SpaceConfig{MaxKeys: 2, MaxBytes: 100}, fixture.Metrics(registry))
		large := fixture.Start(t, net, "large")
		for i := range 10 {
			large.Set(t, fmt.Sprint("k", i), strings.Repeat("x", 50))
		}
		fixture.Eventually(t, time.Minute, "small has all", fixture.HaveLen(10, small))
		if err := small.Map.Set(t.Context(), "k0", strings.Repeat("x", 51)); !errors.Is(err, gossip.ErrQuota) {
			t.Errorf("an overwrite that grows: %v", err)
		}
		small.Set(t, "k0", strings.Repeat("y", 50))
		for i := 1; i < 10; i++ {
			small.Delete(t, fmt.Sprint("k", i))
		}
		small.Set(t, "k0", "v")
		small.Set(t, "l", "v")
		fixture.Eventually(t, time.Minute, "both are equal", func() bool { return large.Has("l", "v")() && large.Map.Len() == 2 })
		got := fixture.Scrape(t, registry)
		for name, want := range map[string]float64{
			`scuttlebutt_space_limit{limit="keys",node="small",space="s"}`:  2,
			`scuttlebutt_space_limit{limit="bytes",node="small",space="s"}`: 100,
			`scuttlebutt_quota_refused_total{node="small",space="s"}`:       1,
			`scuttlebutt_expired_updates{node="small",space="s"}`:           0,
		} {
			if v, ok := got[name]; !ok || v != want {
				t.Errorf("%s = %v, %v, want %v", name, v, ok, want)
			}
		}
		var free model.Map[string]
		fixture.Must(t, small.Attach("free", &free))
		if v := fixture.Scrape(t, registry)[`scuttlebutt_space_limit{limit="keys",node="small",space="free"}`]; !math.IsInf(v, 1) {
			t.Errorf("without a limit the metric is %v", v)
		}
	})
}

// A write of several updates is refused as a whole, and counts what its updates do to
// each other.
func TestQuotaOfOneWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartBare(t, memnet.New(memnet.Config{}), "a")
		m := &hostedMap{Map: &a.Map}
		fixture.Must(t, a.AttachWith("s", m, gossip.SpaceConfig{MaxKeys: 2}))
		write := func(keys ...string) error {
			return m.host.Write(t.Context(), true, func(tx *model.Tx) error {
				for _, k := range keys {
					d := model.Draft{Key: []byte(strings.TrimPrefix(k, "-")), Value: []byte(k)}
					if k[0] == '-' {
						d.Kind = model.Tombstone
					}
					tx.Put(d)
				}
				return nil
			})
		}
		for _, tt := range []struct {
			keys []string
			ok   bool
			left int
		}{
			{[]string{"a", "b", "c"}, false, 0},
			{[]string{"a", "a", "a", "b"}, true, 2},
			{[]string{"-a", "c", "d"}, false, 2},
			{[]string{"-a", "c", "b"}, true, 2},
			{[]string{"c", "d", "-d"}, true, 2},
			{[]string{"-z"}, true, 2},
		} {
			err := write(tt.keys...)
			if (err == nil) != tt.ok || err != nil && !errors.Is(err, gossip.ErrQuota) || a.Map.Len() != tt.left {
				t.Errorf("%v: %v, %d keys; want ok %v, %d", tt.keys, err, a.Map.Len(), tt.ok, tt.left)
			}
			fixture.CheckInvariants(t, a)
		}
		if !a.Has("a", "")() || !a.Has("b", "b")() || !a.Has("c", "c")() {
			t.Error("the map shows something else than what was written")
		}
	})
}

func TestSpaceConfigValidate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartBare(t, memnet.New(memnet.Config{}), "a")
		for field, cfg := range map[string]gossip.SpaceConfig{"MaxKeys": {MaxKeys: -1}, "MaxBytes": {MaxBytes: -1}} {
			var m model.Map[string]
			if err := a.AttachWith("s", &m, cfg); err == nil || !strings.HasPrefix(err.Error(), "gossip: SpaceConfig."+field+": ") {
				t.Errorf("%s: %v", field, err)
			}
		}
	})
}
