//go:build long

package random

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// uploadSpace is the space in which a node outpaces its line. The oracle does not track it.
const uploadSpace = "uploads"

// outpace makes one node upload at twice the rate of its line for minutes, and checks that its peers keep receiving.
func (c *cluster) outpace() {
	const period, periods, minPercent = 2 * time.Minute, 2, 33
	if len(c.running) < 2 || !c.isConnected() {
		return
	}
	isSettled := c.await(recoveryTime, c.difference)
	if !isSettled {
		return // a repair would take its share of the lines
	}
	for _, n := range c.running {
		if n.Model(uploadSpace) == nil {
			c.must(n.Attach(uploadSpace, &n.uploads))
		}
	}
	writer := c.anyNode()
	size := oneOf(c.dice, 10_000, 30_000)
	transferTime := time.Duration(8*size) * time.Second / time.Duration(c.path.bitsPerSecond)
	readers := filter(c.running, func(n *node) bool { return n != writer })
	possible := int(period/transferTime) / len(readers)
	c.report.tracef("%v outpaces its line with values of %d bytes", writer, size)

	upload := func(ctx context.Context) error { return writer.upload(ctx, size, transferTime/2) }
	c.driver.spawn(periods*period, upload, func(err error) {
		if !errors.Is(err, context.DeadlineExceeded) {
			c.report.fail(callFailed, "upload on %v: %v", writer, err)
		}
	})
	// Each write to the union repeats all earlier ones, so late in a run those writes alone take much of the line.
	spaces := filter(c.spaces, func(s *space) bool { return s.name != unionName })
	received := map[*node]int{}
	for i := 1; i <= periods; i++ {
		c.writeSpacesFor(spaces, period)
		total := 0
		for _, n := range readers {
			arrived := n.uploads.Len() - received[n]
			received[n] += arrived
			total += arrived
			if c.config.Flow == gossip.FlowOff { // nothing then divides each period evenly among the readers
				arrived = received[n] / i
			}
			if 100*arrived < minPercent*possible {
				c.report.fail(starved, "%v got %d uploads of %v per %v, want %d%% of %d", n, arrived, writer, period, minPercent, possible)
			}
		}
		if 100*total < minPercent*possible*len(readers) {
			c.report.fail(starved, "the readers got %d uploads of %v in %v, want %d%% of %d", total, writer, period, minPercent, possible*len(readers))
		}
	}

	// Delete the uploads, because later transfers would otherwise outlast slowTimeout.
	c.must(c.driver.block(slowTimeout, writer.deleteUploads))
	c.settle(notConverged, c.remainingUploads)
}

// upload writes new keys until ctx ends. It also overwrites one key, which leaves a hole after each of them.
func (n *node) upload(ctx context.Context, size int, pause time.Duration) error {
	for i := 0; ; i++ {
		key := strconv.Itoa(i)
		if err := n.uploads.Set(ctx, key, make([]byte, size)); err != nil {
			return err
		}
		if err := n.uploads.Set(ctx, "latest", []byte(key)); err != nil {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (n *node) deleteUploads(ctx context.Context) error {
	for key := range n.uploads.All() {
		if err := n.uploads.Delete(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// remainingUploads describes a node that still shows uploads, or returns "".
func (c *cluster) remainingUploads() string {
	for _, n := range c.running {
		if n.uploads.Len() > 0 {
			return n.String() + " shows deleted uploads"
		}
	}
	return ""
}
