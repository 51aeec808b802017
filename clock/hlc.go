package clock

import (
	"fmt"
	"math"
	"time"
)

// logicalBits is the size of a Timestamp's counter. The other 48 bits hold Unix milliseconds, which
// is enough until the year 10889.
const logicalBits = 16

// Timestamp is a hybrid logical time. The upper 48 bits are Unix time in milliseconds, and the
// lower 16 bits are a logical counter. Timestamps compare as integers, and zero precedes all
// others.
type Timestamp uint64

// TimestampOf returns the first timestamp in t's millisecond. It returns 0 for times before 1970.
func TimestampOf(t time.Time) Timestamp {
	return Timestamp(max(t.UnixMilli(), 0)) << logicalBits
}

// Time returns the wall-clock part of t, which has millisecond precision.
func (t Timestamp) Time() time.Time { return time.UnixMilli(int64(t >> logicalBits)) }

// Logical returns the logical counter of t.
func (t Timestamp) Logical() uint16 { return uint16(t) }

// Add returns t advanced by d, with d rounded up to a whole millisecond and the counter unchanged.
// It returns t if d is not positive, and saturates at the largest timestamp.
func (t Timestamp) Add(d time.Duration) Timestamp {
	if d <= 0 {
		return t
	}
	later := Timestamp((d-1)/time.Millisecond+1) << logicalBits
	if later > math.MaxUint64-t {
		return math.MaxUint64
	}
	return t + later
}

// Reached returns the earliest wall-clock time, in whole milliseconds, that is not before t. Use it
// as the deadline when waiting for t.
func (t Timestamp) Reached() time.Time {
	if t.Logical() > 0 {
		return t.Time().Add(time.Millisecond)
	}
	return t.Time()
}

// String returns the UTC time and the counter, such as "2026-01-02T15:04:05.678Z+3".
func (t Timestamp) String() string {
	return fmt.Sprintf("%s+%d", t.Time().UTC().Format("2006-01-02T15:04:05.000Z"), t.Logical())
}

// HLC is a hybrid logical clock. Its timestamps stay close to wall-clock time, but each is greater
// than every timestamp issued or observed before, even if the wall clock stops or steps back. The
// zero value is ready to use.
type HLC struct {
	// Latest is exported only so that encoders can save the clock. Use the methods instead.
	Latest Timestamp `json:"Last,omitempty"`
}

// Next returns a new timestamp for an event at wall-clock time now. If more than 65,536 events
// share a millisecond, the counter carries into the milliseconds. Order is preserved, and the clock
// runs ahead of wall-clock time until the rate drops.
func (c *HLC) Next(now time.Time) Timestamp {
	c.Latest = max(c.Latest+1, TimestampOf(now))
	return c.Latest
}

// Observe ensures that all future timestamps are greater than t. The caller is responsible for
// rejecting timestamps that are implausibly far in the future.
func (c *HLC) Observe(t Timestamp) { c.Latest = max(c.Latest, t) }

// Last returns the largest timestamp issued or observed.
func (c *HLC) Last() Timestamp { return c.Latest }
