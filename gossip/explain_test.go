package gossip

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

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
