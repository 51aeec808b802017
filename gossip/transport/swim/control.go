package swim

import (
	"encoding/binary"
	"slices"
	"time"
)

// A control is a packet between the routers of two nodes, which memberlist never sees:
//
//	kind (1 byte), stamp (8), length of the name (1), name, body
type control struct {
	kind  byte
	stamp time.Duration // when a check was sent, since the start of its sender
	name  string        // the sender, or the destination of kindRelay
	body  []byte        // the packet that kindRelay carries
}

// The kinds of control packets. None is a message type of memberlist. Only checks and echoes travel
// over UDP as well as over links.
const (
	kindCheck    = 'C' // asks for an echo by the same protocol
	kindEcho     = 'E' // repeats the stamp of a check
	kindRelay    = 'R' // asks to pass a packet on over a link
	kindDialBack = 'L' // asks to open a link to the sender
	kindTest     = 'Q' // asks to connect to the sender's advertised address
	kindReached  = 'A' // reports that the test succeeded
)

const controlHead = 1 + 8 + 1

func (c control) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{c.kind}, uint64(c.stamp))
	return slices.Concat(append(b, byte(len(c.name))), []byte(c.name), c.body)
}

// decodeControl reports whether b is a well-formed control packet. The result shares b's memory.
func decodeControl(b []byte, overLink bool) (c control, ok bool) {
	if len(b) < controlHead || len(b) < controlHead+int(b[controlHead-1]) {
		return c, false
	}
	end := controlHead + int(b[controlHead-1])
	switch b[0] {
	case kindCheck, kindEcho:
		ok = end == len(b)
	case kindDialBack, kindTest, kindReached:
		ok = overLink && end == len(b)
	case kindRelay:
		ok = overLink && end < len(b) && len(b)-end <= maxPacket
	}
	if !ok {
		return c, false
	}
	return control{kind: b[0], stamp: time.Duration(binary.BigEndian.Uint64(b[1:])), name: string(b[controlHead:end]), body: b[end:]}, true
}
