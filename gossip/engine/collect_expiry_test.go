package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	msg "github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A stream peer of release 0.9 collects whatever has expired by its own clock and the safe times.
func TestSafeTimesForStreamPeer(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	for name, tc := range map[string]struct{ ttl, safeAhead, peerAhead, wantAhead time.Duration }{
		"no TTL":                     {0, 8 * time.Minute, 8 * time.Minute, 8 * time.Minute},
		"fast peer":                  {time.Minute, year, year, clock.Tolerance},
		"peer that may be corrected": {time.Minute, 8 * time.Minute, 0, clock.Tolerance},
		"right peer, future write":   {time.Minute, year, 0, year},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 1, collecting)
			n := w.nodes[0]
			w.writeTTL(n, "k", tc.ttl)
			in := func(d time.Duration) clock.Timestamp { return clock.TimestampOf(w.now.Add(d)) }

			report := message(engine.Fin, 1)
			report.From = writer
			report.Reports = []engine.Report{{Member: writer, HLC: in(tc.safeAhead), Safe: in(tc.safeAhead)}}
			inject(t, w, n, report)

			n.e.SetGuest(w.now, "peer", true)
			n.e.Internal().MarkClient("peer")
			withClock := message(engine.Fin, 1)
			withClock.Format = msg.FormatPrunings
			withClock.Clock = in(tc.peerAhead)
			inject(t, w, n, withClock)

			request := syn(2) // a SYN carries no clock
			request.Format = msg.FormatPrunings
			got := inject(t, w, n, request).Send[0].Message.Reports
			if len(got) != 1 || got[0].Safe != in(tc.wantAhead) {
				t.Errorf("the peer got the reports %+v, want one with the safe time %v", got, in(tc.wantAhead))
			}
		})
	}
}
