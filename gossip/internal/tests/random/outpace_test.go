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
	if len(c.running) < 2 || !c.isConnected() {
		return
	}
	isSettled := c.await(recoveryTime, c.difference)
	if !isSettled {
		return // a repair would take its share of the lines
	}
	writer := c.anyNode()
	c.checkUploads(writer, oneOf(c.dice, 10_000, 30_000))

	// Delete the uploads, because later transfers would otherwise outlast slowTimeout.
	c.must(c.driver.block(slowTimeout, writer.deleteUploads))
	c.settle(notConverged, c.remainingUploads)
}

// samplePeriod returns the time over which a reader's uploads are counted. They arrive in batches,
// and readers take turns on the writer's line. So a reader's share of a period must exceed the
// largest batch, or the count would mostly show whose turn it was.
func (c *cluster) samplePeriod(readers int) time.Duration {
	const minShare = 1_500_000 // bytes; an exchange carries up to 1 MiB
	return max(2*time.Minute, c.path.transferTime(minShare*readers))
}

// checkUploads makes writer upload values of size bytes, and checks that each reader gets its share.
func (c *cluster) checkUploads(writer *node, size int) {
	const periods, minPercent = 2, 33
	for _, n := range c.running {
		if n.Model(uploadSpace) == nil {
			c.must(n.Attach(uploadSpace, &n.uploads))
		}
	}
	transferTime := c.path.transferTime(size)
	readers := filter(c.running, func(n *node) bool { return n != writer })
	period := c.samplePeriod(len(readers))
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
