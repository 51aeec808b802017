//go:build long || race

package virtual

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// firstWriteWins is a model whose type differs from a map's. It keeps the first write to each key.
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

// A detached handle reads as empty and rejects writes, and its watches end. The node still relays
// the space, so a handle that is attached later has all of it.
func TestDetach(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b, c := fixture.Start(t, net, "a"), fixture.Start(t, net, "b"), fixture.Start(t, net, "c")
		net.SetLink("a", "c", memnet.Faults{Loss: 1, Streams: true}) // all updates go through b
		net.SetLink("c", "a", memnet.Faults{Loss: 1, Streams: true})
		const many = 3000
		for i := range many {
			a.Set(t, fmt.Sprint("k", i), "v")
		}
		_ = a.Map.Delete(t.Context(), "k0")
		fixture.Eventually(t, time.Minute, "c has all keys", func() bool { return c.Map.Len() == many-1 })
		w := logWatch(t.Context(), &b.Map, model.WatchConfig{})
		b.Set(t, "last", "v")
		fixture.Must(t, b.Detach("s"))
		<-w.ended
		if got := w.take(); !strings.HasSuffix(got, " last=v") || strings.Count(got, "=") != 1 { // the time varies, because the write may be throttled
			t.Errorf("the watch showed %s, want only the write before Detach", got)
		}
		<-logWatch(t.Context(), &b.Map, withState).ended
		if _, ok := b.Map.Get("k1"); ok || b.Map.Len() != 0 {
			t.Errorf("after Detach: k1 is present: %v, %d keys; want an empty map", ok, b.Map.Len())
		}
		for key := range b.Map.All() {
			t.Errorf("after Detach: All yields %q, want nothing", key)
		}
		for what, err := range map[string]error{
			"Set": b.Map.Set(t.Context(), "k", "v"), "TrySet": b.Map.TrySet(t.Context(), "k", "v"), "Delete": b.Map.Delete(t.Context(), "k1"),
			"Update": b.Map.Update(t.Context(), "k", func(string, bool) string { t.Error("Update called its function after Detach"); return "" }),
		} {
			if !errors.Is(err, model.ErrDetached) {
				t.Errorf("%s: %v, want ErrDetached", what, err)
			}
		}
		if err := b.Detach("s"); !errors.Is(err, gossip.ErrNotAttached) {
			t.Errorf("second Detach = %v, want ErrNotAttached", err)
		}
		a.Set(t, "k1", "new")
		_ = a.Map.Delete(t.Context(), "k2")
		_ = a.Map.SetTTL(t.Context(), "short", "v", 20*time.Second)
		fixture.Eventually(t, time.Minute, "c has the write that b relayed", c.Has("k1", "new"))
		fixture.CheckInvariants(t, b)
		if err := b.Attach("s", &b.Map); err == nil {
			t.Error("a handle was attached twice")
		}
		time.Sleep(30 * time.Second)
		var again model.Map[string]
		fixture.Must(t, b.Attach("s", &again))
		if again.Len() != c.Map.Len() || !fixture.Has(&again, "k1", "new")() || !fixture.Has(&again, "last", "v")() || !fixture.Has(&again, "short", "")() {
			t.Errorf("the reattached map has %d keys, want the same %d keys as c", again.Len(), c.Map.Len())
		}
		fixture.Must(t, again.Set(t.Context(), "after", "v"))
		fixture.Eventually(t, time.Minute, "c has the write to the reattached map", c.Has("after", "v"))
		fixture.CheckInvariants(t, b)
	})
}

// When Attach returns, all expired values are hidden, even if they take several steps. Readers of
// the node run meanwhile.
func TestAttachHidesManyExpired(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := fixture.Start(t, memnet.New(memnet.Config{}), "a")
		for i := range 5000 {
			fixture.Must(t, n.Map.SetTTL(t.Context(), fmt.Sprint("k", i), "v", time.Hour))
		}
		n.Set(t, "stays", "v")
		fixture.Must(t, n.Detach("s"))
		time.Sleep(2 * time.Hour)
		var readers sync.WaitGroup
		defer readers.Wait()
		readers.Go(func() {
			for range 100 {
				n.Status()
			}
		})
		var again model.Map[string]
		fixture.Must(t, n.Attach("s", &again))
		if got := again.Len(); got != 1 {
			t.Errorf("the map has %d keys, want 1", got)
		}
		fixture.CheckInvariants(t, n)
	})
}

// Attach hides an expired value even if many overwritten values were to expire before it.
func TestAttachHidesExpiredAfterOverwritten(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		const many = 700
		for i := range many {
			fixture.Must(t, a.Map.SetTTL(t.Context(), fmt.Sprint("k", i), "v", time.Minute))
		}
		fixture.Must(t, a.Map.SetTTL(t.Context(), "expires", "v", 2*time.Minute))
		fixture.Eventually(t, time.Minute, "b has all keys", fixture.HaveLen(many+1, b))
		fixture.Must(t, b.Detach("s")) // b now retains overwritten values too
		for i := range many {
			a.Set(t, fmt.Sprint("k", i), "v")
		}
		time.Sleep(3 * time.Minute)
		var again model.Map[string]
		fixture.Must(t, b.Attach("s", &again))
		if got := again.Len(); got != many {
			t.Errorf("the map has %d keys, want %d", got, many)
		}
	})
}

// Detach runs concurrently with reads, writes, and watches.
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

// Attach rejects a model whose type differs from the one that the space's data had on this node, or
// that it has on a peer.
func TestOtherTypeIsRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.StartBare(t, net, "b")
		wrong := func(n *fixture.Node, where string) {
			t.Helper()
			var o firstWriteWins
			if err := n.Attach("s", &o); !errors.Is(err, gossip.ErrModelType) || !strings.Contains(err.Error(), where) {
				t.Errorf("Attach = %v, want ErrModelType with %q", err, where)
			}
			if err := n.Attach("free"+where, &o); err != nil { // the rejected handle is still usable
				t.Error(err)
			}
		}
		time.Sleep(10 * time.Second)
		wrong(b, `"s" is a map at a, but the new model is a other`)
		a.Set(t, "k", "v")
		fixture.Must(t, a.Detach("s"))
		wrong(a, `"s" was a map on this node, but the new model is a other`)
	})
}

// A value that another program wrote with an incompatible Go type is counted, and logged with its
// writer.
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
		fixture.Eventually(t, time.Minute, "b has the value", func() bool { return number.Len() == 1 })
		if v, ok := number.Get("k"); ok {
			t.Errorf("Get decoded a string as the number %d", v)
		}
		if n := fixture.Scrape(t, registry)[`scuttlebutt_undecodable_total{node="b"}`]; n != 1 {
			t.Errorf("scuttlebutt_undecodable_total = %v, want 1", n)
		}
		time.Sleep(30 * time.Second)
		number.Get("k")
		b.Close() // flushes the log
		if l := log.String(); strings.Count(l, "cannot decode a value") != 1 || !strings.Contains(l, "space=mixed key=k author=a") {
			t.Errorf("want one line that names the space, the key, and the writer, got:\n%s", l)
		}
	})
}

// A conflict of model types that is found after both were attached is counted, logged, and shown in
// the status. It causes no repair, does not affect other spaces, and ends when one node detaches.
func TestModelTypeConflict(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		net, registry := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry()
		a := fixture.Start(t, net, "a", fixture.Metrics(registry), log.Use)
		net.Partition([]string{"a"}) // before b starts, or it might learn the type from a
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
		a.Set(t, "k", "v") // wins in a map, but loses in firstWriteWins
		net.Heal()
		conflict := func(n *fixture.Node) string {
			for _, s := range n.Status().Spaces {
				if s.Space == "s" {
					return s.Conflict
				}
			}
			return ""
		}
		fixture.Eventually(t, time.Minute, "both nodes report the conflict", func() bool { return conflict(a) == "other at b" && conflict(b) == "map at a" })
		if as, bs := a.Status().Spaces[1], b.Status().Spaces[1]; as.Space != "s" || as.Hash == bs.Hash {
			t.Fatal("the two models have the same state hash, so the test shows nothing")
		}
		fixture.Must(t, good.Set(t.Context(), "k", "v"))
		fixture.Eventually(t, time.Minute, "other spaces still replicate", fixture.Has(&here, "k", "v"))
		time.Sleep(5 * time.Minute)
		got := fixture.Scrape(t, registry)
		if n := got[`scuttlebutt_type_conflicts_total{node="a"}`]; n != 1 {
			t.Errorf("scuttlebutt_type_conflicts_total = %v, want 1", n)
		}
		if n := got[`scuttlebutt_repairs_total{node="a"}`] + float64(b.Status().Stats.Repairs); n != 0 {
			t.Errorf("got %v repairs, want none", n)
		}
		if n := strings.Count(log.String(), "model type conflict"); n != 1 {
			t.Errorf("the conflict was logged %d times, want once:\n%s", n, &log)
		}
		fixture.Must(t, b.Detach("s"))
		fixture.Eventually(t, time.Minute, "the conflict has ended", func() bool { return conflict(a) == "" })
	})
}

// startWithLimits starts a node whose map has limits.
func startWithLimits(t *testing.T, net *memnet.Network, name string, cfg gossip.SpaceConfig, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	p := fixture.StartBare(t, net, name, opts...)
	fixture.Must(t, p.AttachWith("s", &p.Map, cfg))
	return p
}

// A full space rejects the writes that would enlarge it, and accepts all others.
func TestQuota(t *testing.T) {
	long := strings.Repeat("x", 40)
	for name, tt := range map[string]struct {
		cfg  gossip.SpaceConfig
		full string // a substring of the error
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
					t.Errorf("the error is %q, want it to contain %q", err, tt.full)
				}
				refused("TrySet", a.Map.TrySet(t.Context(), "k3", long))
				refused("SetTTL", a.Map.SetTTL(t.Context(), "k3", long, time.Second))
				refused("Update", a.Map.Update(t.Context(), "k3", func(string, bool) string { return long }))
				if a.Map.Len() != 3 || !a.Has("k3", "")() {
					t.Errorf("got %d keys after the rejected writes, want the same 3", a.Map.Len())
				}
				a.Set(t, "k0", strings.ToUpper(long))
				a.Set(t, "k1", "shorter")
				if err := a.Map.SetTTL(t.Context(), "k0", long, time.Second); err != nil {
					t.Errorf("SetTTL on an existing key = %v, want nil", err)
				}
				if err := a.Map.Delete(t.Context(), "k2"); err != nil {
					t.Errorf("Delete = %v, want nil", err)
				}
				a.Set(t, "k3", "v") // there is room again
				time.Sleep(2 * time.Second)
				if tt.cfg.MaxKeys > 0 {
					a.Set(t, "k4", "v") // takes the place of the expired key
				}
				fixture.CheckInvariants(t, a)
				if s := a.Status().Spaces[0]; s.Refused != 4 || s.Limits.MaxKeys != tt.cfg.MaxKeys || s.Limits.MaxBytes != tt.cfg.MaxBytes {
					t.Errorf("space status = %+v, want 4 rejected writes and the configured limits", s)
				}
			})
		})
	}
}

// A full space still accepts the writes of other nodes, and local writes that do not enlarge it.
func TestQuotaDoesNotBreakReplication(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, registry := memnet.New(memnet.Config{}), prometheus.NewPedanticRegistry()
		small := startWithLimits(t, net, "small", gossip.SpaceConfig{MaxKeys: 2, MaxBytes: 100}, fixture.Metrics(registry))
		large := fixture.Start(t, net, "large")
		for i := range 10 {
			large.Set(t, fmt.Sprint("k", i), strings.Repeat("x", 50))
		}
		fixture.Eventually(t, time.Minute, "small has all keys", fixture.HaveLen(10, small))
		if err := small.Map.Set(t.Context(), "k0", strings.Repeat("x", 51)); !errors.Is(err, gossip.ErrQuota) {
			t.Errorf("an overwrite with a larger value = %v, want ErrQuota", err)
		}
		small.Set(t, "k0", strings.Repeat("y", 50))
		for i := 1; i < 10; i++ {
			small.Delete(t, fmt.Sprint("k", i))
		}
		small.Set(t, "k0", "v")
		small.Set(t, "l", "v")
		fixture.Eventually(t, time.Minute, "large has the same keys", func() bool { return large.Has("l", "v")() && large.Map.Len() == 2 })
		got := fixture.Scrape(t, registry)
		for name, want := range map[string]float64{
			`scuttlebutt_space_limit{limit="keys",node="small",space="s"}`:  2,
			`scuttlebutt_space_limit{limit="bytes",node="small",space="s"}`: 100,
			`scuttlebutt_quota_refused_total{node="small",space="s"}`:       1,
			`scuttlebutt_expired_updates{node="small",space="s"}`:           0,
		} {
			if v, ok := got[name]; !ok || v != want {
				t.Errorf("%s = %v (present: %v), want %v", name, v, ok, want)
			}
		}
		var free model.Map[string]
		fixture.Must(t, small.Attach("free", &free))
		if v := fixture.Scrape(t, registry)[`scuttlebutt_space_limit{limit="keys",node="small",space="free"}`]; !math.IsInf(v, 1) {
			t.Errorf("scuttlebutt_space_limit without a limit = %v, want +Inf", v)
		}
	})
}

// A write of several updates is accepted or rejected as a whole, according to their combined
// effect.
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
			t.Errorf("the map has %v, want only b and c", maps.Collect(a.Map.All()))
		}
	})
}

func TestSpaceConfigValidate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartBare(t, memnet.New(memnet.Config{}), "a")
		for field, cfg := range map[string]gossip.SpaceConfig{"MaxKeys": {MaxKeys: -1}, "MaxBytes": {MaxBytes: -1}} {
			var m model.Map[string]
			if err := a.AttachWith("s", &m, cfg); err == nil || !strings.HasPrefix(err.Error(), "gossip: SpaceConfig."+field+": ") {
				t.Errorf("AttachWith with a negative %s = %v, want an error that names the field", field, err)
			}
		}
	})
}
