package gossip

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Each case is something that happens to a cluster of a, b and c. Then a is asked why another node
// shows the key k, or does not.
func TestExplain(t *testing.T) {
	type cluster struct {
		t       *testing.T
		net     *memnet.Network
		a, b, c *peer
	}
	agree := func(w cluster, value string) {
		for _, p := range []*peer{w.a, w.b, w.c} {
			eventually(w.t, time.Minute, "all agree", has(&p.m, "k", value))
		}
	}
	for _, tt := range []struct {
		name  string
		do    func(w cluster)
		node  string
		cause Cause
		text  string // that is a part of the sentence
	}{
		{"shown", func(w cluster) { set(w.t, &w.b.m, "k", "v"); agree(w, "v") }, "c", CauseShown, "c shows it, as b wrote it "},
		{"shown here", func(w cluster) { set(w.t, &w.b.m, "k", "v"); agree(w, "v") }, "a", CauseShown, "a shows it, as b wrote it "},
		{"never written", func(w cluster) { set(w.t, &w.b.m, "other", "v") }, "c", CauseUnwritten, "no node has the key"},
		{"deleted", func(w cluster) {
			set(w.t, &w.b.m, "k", "v")
			agree(w, "v")
			if err := w.c.m.Delete(w.t.Context(), "k"); err != nil {
				w.t.Fatal(err)
			}
			agree(w, "")
		}, "b", CauseDeleted, "c deleted the key "},
		{"expired", func(w cluster) {
			if err := w.b.m.SetTTL(w.t.Context(), "k", "v", time.Second); err != nil {
				w.t.Fatal(err)
			}
			agree(w, "v")
			agree(w, "")
		}, "c", CauseExpired, "the key has expired: b wrote it "},
		{"detached", func(w cluster) {
			set(w.t, &w.b.m, "k", "v")
			agree(w, "v")
			if err := w.c.Detach("s"); err != nil {
				w.t.Fatal(err)
			}
		}, "c", CauseDetached, "only relays it"},
		{"full", func(w cluster) {
			var m model.Map[string]
			if err := errors.Join(w.b.Detach("s"), w.b.AttachWith("s", &m, SpaceConfig{MaxKeys: 1})); err != nil {
				w.t.Fatal(err)
			}
			set(w.t, &m, "other", "v")
			if err := m.Set(w.t.Context(), "k", "v"); !errors.Is(err, ErrQuota) {
				w.t.Fatal(err)
			}
		}, "c", CauseFull, "b has rejected writes to \"s\" because the space is full there: it holds 1 keys"},
		{"crashed", func(w cluster) {
			set(w.t, &w.b.m, "k", "v")
			agree(w, "v")
			w.net.Crash("c")
			time.Sleep(time.Minute) // virtual time
		}, "c", CauseAway, "c is down or unreachable: it failed "},
		{"left", func(w cluster) {
			if err := w.c.Leave(w.t.Context()); err != nil {
				w.t.Fatal(err)
			}
		}, "c", CauseAway, "c has left"},
		{"nobody", func(cluster) {}, "d", CauseUnknown, "no member is called d"},
		{"cut off", func(w cluster) {
			w.net.Partition([]string{"a"}, []string{"b", "c"})
			set(w.t, &w.b.m, "k", "v")
			time.Sleep(time.Minute) // virtual time
		}, "a", CauseAway, "a does not have the key and cannot reach any other node; b and c did not answer (last contact 1m"},
		{"on its way", func(w cluster) {
			set(w.t, &w.b.m, "k", "old")
			agree(w, "old")
			set(w.t, &w.b.m, "k", "v")
		}, "c", CauseUnderway, "c has not received that write yet; it still shows the value that b wrote "},
		{"clock of an earlier release", func(w cluster) {
			p := startPuppet(w.t, w.net, "p", time.Hour, 1, "a", "b", "c")
			if err := p.set("k", "v"); err != nil {
				w.t.Fatal(err)
			}
			time.Sleep(10 * time.Second) // virtual time
		}, "c", CauseClock, "c is holding back updates from p because their timestamps are 59m"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				w := cluster{t: t, net: memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: time.Millisecond}})}
				slow := func(c *Config) { c.RoundsOnly = tt.cause == CauseUnderway }
				w.a, w.b, w.c = startOn(t, w.net, "a", slow), startOn(t, w.net, "b", slow), startOn(t, w.net, "c", slow)
				time.Sleep(5 * time.Second) // virtual time
				tt.do(w)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				e, err := Explain(ctx, w.a.Node, "s", "k", tt.node)
				if err != nil || e.Cause != tt.cause || !strings.Contains(e.Text, tt.text) {
					t.Errorf("%s, %v: %s\nwant %s: … %s …", e.Cause, err, e, tt.cause, tt.text)
				}
			})
		})
	}
}

// What a live cluster shows for a moment only, or after a long time.
func TestVerdicts(t *testing.T) {
	errCut := errors.New("the link is cut")
	t.Parallel()
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	dot := func(node string, v clock.Version) clock.Dot {
		return clock.Dot{Replica: clock.Replica{Node: node, Epoch: 1}, Version: v}
	}
	newest := keyUpdate{Dot: dot("b", 7), Time: clock.TimestampOf(now.Add(-3 * time.Second))}
	removed := keyUpdate{Dot: dot("b", 7), Time: newest.Time, Tombstone: true}
	for _, tt := range []struct {
		has  keyUpdate // at b
		view keyView   // of c
		err  error
		want string
	}{
		{newest, keyView{From: "b"}, nil, "catching up: b wrote the key 3s ago; c is catching up from b and has not received that write yet"},
		{newest, keyView{Reach: engine.Reach{Awaited: dot("d", 2)}}, nil, "awaits: b wrote the key 3s ago, but that write depends on an update from d that c has not received yet"},
		{newest, keyView{Reach: engine.Reach{Full: true}}, nil, "full: c cannot accept updates from b because it has reached the limit on replicas"},
		{newest, keyView{Reach: engine.Reach{Version: 7}, Barred: true}, nil,
			`refused: b wrote the key 3s ago, but is not permitted to write to "s" by Config.MayWrite on c`},
		{newest, keyView{Reach: engine.Reach{Refused: true}}, nil,
			"refused: b wrote the key 3s ago, but c rejects updates from b: they are unsigned, or c does not know the signing key (see its log)"},
		{newest, keyView{Reach: engine.Reach{Version: 7}}, nil, "deleted: c knows that the key was removed; the members that still have it will catch up"},
		{removed, keyView{Reach: engine.Reach{Version: 7}}, nil, "deleted: b deleted the key 3s ago"},
		{newest, keyView{Now: now, Ahead: -time.Hour, Reach: engine.Reach{Early: clock.TimestampOf(now.Add(time.Hour))}}, nil,
			"clock: c is holding back updates from b because their timestamps are 1h0m0s in the future; the clock of c is 1h0m0s behind"},
		{newest, keyView{Updates: []keyUpdate{newest}, Space: engine.SpaceStatus{Attached: true, Type: "map", Conflict: "counter at b"}}, nil,
			`conflict: c has the key, but the model types conflict: "s" is a map there and a counter at b`},
		{newest, keyView{}, fmt.Errorf("%w of c", errSilent), "away: c is a member but did not answer; there has been no contact with it"},
		{newest, keyView{}, fmt.Errorf("%w, %w", errSilent, errCut),
			"away: c is alive, but a cannot connect to it: either the network between them is down, or one rejects the other's certificate or key; check their logs, or ask another node; there has been no contact with it"},
	} {
		c := inquest{
			space: "s", key: "k", node: "c", self: "a", now: now, member: &Member{Member: transport.Member{Name: "c"}},
			view: &tt.view, err: tt.err, cut: errors.Is(tt.err, errCut), others: []testimony{{"b", &keyView{Updates: []keyUpdate{tt.has}}}},
		}
		if tt.err != nil {
			c.view = nil
		}
		if e := c.verdict(); fmt.Sprintf("%s: %s", e.Cause, e) != tt.want || e.Writer != newest.Replica {
			t.Errorf("%s: %s, about %v\nwant %s", e.Cause, e, e.Writer, tt.want)
		}
	}
}

// What has no keys cannot be asked for them.
func TestExplainWithoutKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startBare(t, memnet.New(memnet.Config{}), "a")
		if err := n.Attach("text", new(model.Text)); err != nil {
			t.Fatal(err)
		}
		if e, err := Explain(t.Context(), n, "text", "k", "a"); err == nil || !strings.Contains(err.Error(), "has no keys") {
			t.Errorf("%v, %v", e, err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := Explain(t.Context(), n, "text", "k", "a"); !errors.Is(err, ErrClosed) {
			t.Errorf("on a closed node: %v", err)
		}
	})
}

// By whose rules a writer has no right, that one says so.
func TestExplainRights(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := startOn(t, net, "a", func(c *Config) { c.MayWrite = func(node, _ string, _ time.Time) bool { return node == "a" } })
		b := startOn(t, net, "b")
		set(t, &b.m, "k", "v")
		eventually(t, 10*time.Second, "a has refused it", func() bool { return a.Status().Stats.Unauthorized > 0 })
		if e, err := Explain(t.Context(), b.Node, "s", "k", "a"); err != nil || e.Cause != CauseRefused {
			t.Errorf("%s, %v: %s, want %s", e.Cause, err, e, CauseRefused)
		}
	})
}
