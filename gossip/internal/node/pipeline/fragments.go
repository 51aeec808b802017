package pipeline

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

// A message that is too large for the transport travels in fragments. Leaving out the update that
// made it so large is not an option: a writer's updates apply in order, and a receiver assumes that a
// missing one was overwritten or deleted.
//
// A fragment is a message on the transport's stream channel. Its integers are big-endian.
//
//	marker   1 byte, which MessagePack never uses, so that no message starts with it
//	ID       8 bytes, chosen at random for each message
//	index    2 bytes, counted from 0
//	count    2 bytes: the number of fragments in the message
//	content
const (
	fragmentMarker     = 0xc1
	fragmentHeaderSize = 13

	// maxFragments is the largest number of fragments in a message.
	maxFragments = 4096
	// maxPartial and maxPartialBytes limit the incomplete messages that a receiver keeps.
	maxPartial      = 64
	maxPartialBytes = 4 * MaxMessage
	// partialTimeout is how long a receiver keeps an incomplete message after its latest fragment.
	partialTimeout = time.Minute
)

// fragments splits a message into count fragments of nearly equal size.
func fragments(msg []byte, count int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		id, size := rand.Uint64(), (len(msg)+count-1)/count
		for i := range count {
			content := msg[min(i*size, len(msg)):min((i+1)*size, len(msg))]
			f := append(make([]byte, 0, fragmentHeaderSize+len(content)), fragmentMarker)
			f = binary.BigEndian.AppendUint64(f, id)
			f = binary.BigEndian.AppendUint16(f, uint16(i))
			f = binary.BigEndian.AppendUint16(f, uint16(count))
			if !yield(append(f, content...)) {
				return
			}
		}
	}
}

// reassemble yields the given packets, but joins fragments into whole messages. It calls drop with
// the error for each invalid fragment.
func reassemble(packets iter.Seq[transport.Packet], drop func(error)) iter.Seq[transport.Packet] {
	return func(yield func(transport.Packet) bool) {
		var a assembler
		for p := range packets {
			if len(p.Bytes) == 0 || p.Bytes[0] != fragmentMarker {
				if len(a.partial) > 0 {
					a.trim(time.Now())
				}
				if !yield(p) {
					return
				}
				continue
			}
			msg, err := a.add(time.Now(), p.Bytes)
			if p.Release != nil {
				p.Release(p.Bytes)
			}
			if err != nil {
				drop(err)
			} else if msg != nil && !yield(transport.Packet{Channel: p.Channel, Bytes: msg}) {
				return
			}
		}
	}
}

// assembler holds incomplete messages. Their fragments may arrive in any order, or more than once.
// A message that stays incomplete is lost like any other, and the protocol sends its updates again.
type assembler struct {
	partial []*partialMessage // ordered by latest fragment, oldest first
	bytes   int               // total size of their content
}

type partialMessage struct {
	id      uint64
	parts   [][]byte // nil where a fragment is missing
	missing int
	bytes   int
	updated time.Time
}

// add stores a copy of a fragment. It returns the whole message once that is complete, or nil.
func (a *assembler) add(now time.Time, f []byte) ([]byte, error) {
	if len(f) < fragmentHeaderSize {
		return nil, fmt.Errorf("%w: a fragment has only %d bytes", wire.ErrMalformed, len(f))
	}
	id := binary.BigEndian.Uint64(f[1:])
	index := int(binary.BigEndian.Uint16(f[9:]))
	count := int(binary.BigEndian.Uint16(f[11:]))
	if index >= count || count > maxFragments {
		return nil, fmt.Errorf("%w: fragment %d of %d is out of range", wire.ErrMalformed, index, count)
	}
	var m *partialMessage
	if i := slices.IndexFunc(a.partial, func(m *partialMessage) bool { return m.id == id }); i >= 0 {
		m = a.remove(i)
	} else {
		m = &partialMessage{id: id, parts: make([][]byte, count), missing: count}
	}
	if count != len(m.parts) {
		return nil, fmt.Errorf("%w: one message claims both %d and %d fragments", wire.ErrMalformed, len(m.parts), count)
	}
	if m.parts[index] == nil {
		m.parts[index] = bytes.Clone(f[fragmentHeaderSize:])
		m.bytes += len(m.parts[index])
		m.missing--
	}
	switch {
	case m.bytes > MaxMessage:
		return nil, fmt.Errorf("%w: a fragmented message exceeds %d bytes", wire.ErrMalformed, MaxMessage)
	case m.missing == 0:
		return bytes.Join(m.parts, nil), nil
	}
	m.updated = now
	a.partial = append(a.partial, m)
	a.bytes += m.bytes
	a.trim(now)
	return nil, nil
}

// trim discards the oldest messages while they have timed out or a limit is exceeded.
func (a *assembler) trim(now time.Time) {
	for {
		overLimit := len(a.partial) > maxPartial || a.bytes > maxPartialBytes
		timedOut := len(a.partial) > 0 && now.Sub(a.partial[0].updated) > partialTimeout
		if !overLimit && !timedOut {
			return
		}
		a.remove(0)
	}
}

func (a *assembler) remove(i int) *partialMessage {
	m := a.partial[i]
	a.partial = slices.Delete(a.partial, i, i+1)
	a.bytes -= m.bytes
	return m
}
