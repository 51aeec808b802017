package memnet

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Faults describes how the network delays, drops, and duplicates messages. The zero value delivers
// every message once, immediately.
type Faults struct {
	// MinDelay is the minimum delay of a message.
	MinDelay time.Duration
	// MaxDelay is the maximum delay. Delays are uniformly distributed between MinDelay and
	// MaxDelay. A value below MinDelay is treated as MinDelay.
	MaxDelay time.Duration
	// Loss is the probability, from 0 to 1, that a message is dropped.
	Loss float64
	// Duplicate is the probability, from 0 to 1, that a message arrives twice. Each copy has its
	// own delay.
	Duplicate float64
	// Streams applies Loss and Duplicate to stream messages as well as datagrams. Losing a stream
	// message on a link breaks the link, which is replaced immediately.
	Streams bool
	// Calls applies the delay and the limits of [Network.SetBandwidth] to calls, which carry the data of
	// groups and blobs. Their delay is halfway between MinDelay and MaxDelay, and they lose no bytes.
	Calls bool
}

func (f Faults) meanDelay() time.Duration { return f.MinDelay + max(0, f.MaxDelay-f.MinDelay)/2 }

// Validate returns an error that describes the first invalid field, or nil.
func (f Faults) Validate() error {
	switch {
	case f.MinDelay < 0:
		return fmt.Errorf("memnet: MinDelay is negative: %v", f.MinDelay)
	case f.MaxDelay < 0:
		return fmt.Errorf("memnet: MaxDelay is negative: %v", f.MaxDelay)
	case !(f.Loss >= 0 && f.Loss <= 1):
		return fmt.Errorf("memnet: Loss must be between 0 and 1, got %v", f.Loss)
	case !(f.Duplicate >= 0 && f.Duplicate <= 1):
		return fmt.Errorf("memnet: Duplicate must be between 0 and 1, got %v", f.Duplicate)
	}
	return nil
}

// lane is one channel in one direction between two nodes. Each lane has its own random generator,
// so that other traffic does not affect its faults.
type lane struct {
	from, to string
	ch       transport.Channel
}

// direction is an ordered pair of nodes, which can have its own faults.
type direction struct{ from, to string }

// outcome is the set of faults that one message suffers.
type outcome struct {
	lost       bool
	duplicated bool
	delay      time.Duration
	delayCopy  time.Duration
}

// rng returns a new generator for l. Names are length-prefixed in the hash, so
// that ("ab", "c") and ("a", "bc") differ.
func (l lane) rng(seed int64) *rand.Rand {
	h := fnv.New128a()
	var b [8]byte
	for _, s := range []string{l.from, l.to, l.ch.String()} {
		binary.BigEndian.PutUint64(b[:], uint64(len(s)))
		h.Write(b[:])
		h.Write([]byte(s))
	}
	binary.BigEndian.PutUint64(b[:], uint64(seed))
	h.Write(b[:])
	sum := h.Sum(nil)
	return rand.New(rand.NewPCG(binary.BigEndian.Uint64(sum), binary.BigEndian.Uint64(sum[8:])))
}

// draw decides the outcome of one message. It always draws four numbers, so that a lane's nth
// message gets the same numbers whatever faults applied before.
func (f Faults) draw(r *rand.Rand, ch transport.Channel) outcome {
	loss := r.Float64()
	dup := r.Float64()
	first := r.Float64()
	second := r.Float64()
	exempt := ch == transport.Stream && !f.Streams
	spread := float64(max(0, f.MaxDelay-f.MinDelay))
	return outcome{
		lost:       !exempt && loss < f.Loss,
		duplicated: !exempt && dup < f.Duplicate,
		delay:      f.MinDelay + time.Duration(first*spread),
		delayCopy:  f.MinDelay + time.Duration(second*spread),
	}
}
