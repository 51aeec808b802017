package memnet

import (
	"cmp"
	"fmt"
	"time"
)

// Config configures a [Network]. The zero value is a network without faults.
type Config struct {
	// Seed determines all random faults. Zero is an ordinary seed.
	Seed int64
	// Faults applies to all traffic, unless [Network.SetLink] overrides it.
	Faults Faults
	// MaxDatagram is the maximum size of a datagram, in bytes. The default is 1,472.
	MaxDatagram int
	// MaxStream is the maximum size of a stream message, in bytes. The default is 4 MiB.
	MaxStream int
	// Queue is the capacity of each receive queue, in messages. The default is 1,024.
	Queue int
	// DetectAfter is how long a node must be unreachable before it is marked Failed. The default is
	// 1 second.
	DetectAfter time.Duration
	// RemoveAfter is how long a Failed or Left node stays in member lists. The default is 10
	// minutes.
	RemoveAfter time.Duration
}

// Validate returns an error that describes the first invalid field, or nil.
func (c Config) Validate() error {
	switch {
	case c.MaxDatagram < 0:
		return fmt.Errorf("memnet: MaxDatagram is negative: %d", c.MaxDatagram)
	case c.MaxStream < 0:
		return fmt.Errorf("memnet: MaxStream is negative: %d", c.MaxStream)
	case c.Queue < 0:
		return fmt.Errorf("memnet: Queue is negative: %d", c.Queue)
	case c.DetectAfter < 0:
		return fmt.Errorf("memnet: DetectAfter is negative: %v", c.DetectAfter)
	case c.RemoveAfter < 0:
		return fmt.Errorf("memnet: RemoveAfter is negative: %v", c.RemoveAfter)
	}
	return c.Faults.Validate()
}

func (c Config) withDefaults() Config {
	c.MaxDatagram = cmp.Or(c.MaxDatagram, 1472)
	c.MaxStream = cmp.Or(c.MaxStream, 4<<20)
	c.Queue = cmp.Or(c.Queue, 1024)
	c.DetectAfter = cmp.Or(c.DetectAfter, time.Second)
	c.RemoveAfter = cmp.Or(c.RemoveAfter, 10*time.Minute)
	return c
}
