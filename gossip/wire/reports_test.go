package wire

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// reportsSample returns a FIN with the reports of 32 members that agree.
func reportsSample(short bool) *message.Message {
	m := &message.Message{Kind: message.Fin, From: clock.Replica{Node: "a", Epoch: 1000}, HLC: start, ShortReports: short}
	for i := range 32 {
		m.Reports = append(m.Reports, message.Report{
			Member: clock.Replica{Node: fmt.Sprint("node-", i), Epoch: 1000 * uint64(i)}, Head: 7,
			HLC: start - clock.Timestamp(100*i)<<logicalBits, Safe: start - 10_000<<logicalBits,
			View: message.Hash{Hi: 1}, Outside: message.Hash{Lo: 2}, Waits: true, Seats: 1 << 60,
		})
	}
	return m
}

func TestShortReportsAreShort(t *testing.T) {
	t.Parallel()
	c := New("test")
	short, full := c.Size(reportsSample(true)), c.Size(reportsSample(false))
	if 3*short > full {
		t.Errorf("the short encoding takes %d bytes, and the full one %d; want at most a third", short, full)
	}
}
