package swim

import (
	"bytes"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// Kinds of memberlist's messages, their first byte. Those that membership here never
// sends are missing, compressed ones above all: no node lets them in.
const (
	kindPing         = 0
	kindIndirectPing = 1
	kindAck          = 2
	kindSuspect      = 3
	kindAlive        = 4
	kindDead         = 5
	kindList         = 6 // of members, over connections
	kindCompound     = 7 // several of the others
	kindUser         = 8 // ours: datagrams and questions
	kindNack         = 11
	kindChecksum     = 12 // 4 bytes, before the others
	kindError        = 13 // an answer over connections
)

const (
	maxFields     = 16        // of a message
	maxFieldName  = 32        // bytes
	maxFieldBytes = 1024      // of a value: a name, an address, metadata, words of an error
	maxList       = 20 << 20  // bytes of a list of members, as memberlist has it
	listedNodes   = 4         // a list may have so many nodes for each of Config.MaxMembers
	leastListed   = 4 * 10000 // and at least so many, however few this node remembers
)

// byteReader is what a message is read from.
type byteReader interface {
	io.Reader
	io.ByteScanner
}

// checkPacket reports what is wrong with the message in a packet. datagram is the size of
// the largest datagram.
func checkPacket(b []byte, datagram int) error {
	if len(b) > 5 && b[0] == kindChecksum {
		b = b[5:] // memberlist compares it
	}
	parts, ok := partsOf(b)
	if !ok {
		return fmt.Errorf("%w: truncated compound message", errMalformed)
	}
	for _, part := range parts {
		if err := checkPart(part, datagram); err != nil {
			return err
		}
	}
	return nil
}

func checkPart(b []byte, datagram int) error {
	if len(b) == 0 {
		return fmt.Errorf("%w: empty", errMalformed)
	}
	switch b[0] {
	case kindUser:
		if n := len(b) - 2; n > datagram { // the kind, and the byte that says what it is
			return fmt.Errorf("%w: datagram of %d bytes exceeds the limit of %d", errMalformed, n, datagram)
		}
		return nil
	case kindPing, kindIndirectPing, kindAck, kindSuspect, kindAlive, kindDead, kindNack:
		r := bytes.NewReader(b[1:])
		if err := checkFields(msgpack.NewDecoder(r), nil); err != nil {
			return err
		}
		if r.Len() > 0 {
			return fmt.Errorf("%w: %d trailing bytes", errMalformed, r.Len())
		}
		return nil
	}
	return fmt.Errorf("%w: type %d is not allowed in a packet", errMalformed, b[0])
}

// checkStream reads a message that came over a connection, up to its end, and reports what
// is wrong with it. A list has at most so many nodes.
func checkStream(r byteReader, nodes int, kinds ...byte) error {
	kind, err := r.ReadByte()
	if err != nil {
		return err
	}
	if !bytes.Contains(kinds, []byte{kind}) {
		return fmt.Errorf("%w: type %d is not allowed on this connection", errMalformed, kind)
	}
	d := msgpack.NewDecoder(r)
	if kind != kindList {
		return checkFields(d, nil)
	}
	var n, state int64
	if err := checkFields(d, map[string]*int64{"Nodes": &n, "UserStateLen": &state}); err != nil {
		return err
	}
	if n < 0 || n > int64(nodes) || state != 0 {
		return fmt.Errorf("%w: member list has %d members and %d bytes of user state; the limits are %d and 0", errMalformed, n, state, nodes)
	}
	for range n {
		if err := checkFields(d, nil); err != nil {
			return err
		}
	}
	return nil
}

// checkFields reads a message's fields: few, small and flat, whatever their names are, so
// that later releases of memberlist may have more of them. It fills in the numbers asked for.
func checkFields(d *msgpack.Decoder, numbers map[string]*int64) error {
	n, err := d.DecodeMapLen()
	if err != nil {
		return err
	}
	if n < 0 || n > maxFields {
		return fmt.Errorf("%w: %d fields exceed the limit of %d", errMalformed, n, maxFields)
	}
	var name, value [maxFieldBytes]byte
	for range n {
		size, err := readBytes(d, name[:maxFieldName])
		if err != nil {
			return err
		}
		c, err := d.PeekCode()
		switch {
		case err != nil:
		case msgpcode.IsString(c) || msgpcode.IsBin(c):
			_, err = readBytes(d, value[:])
		case c == msgpcode.Nil || c == msgpcode.True || c == msgpcode.False:
			err = d.Skip()
		default: // anything else is no number
			var v int64
			if v, err = d.DecodeInt64(); numbers[string(name[:size])] != nil {
				*numbers[string(name[:size])] = v
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readBytes reads a string, or bytes, into b, and returns how many they are.
func readBytes(d *msgpack.Decoder, b []byte) (int, error) {
	n, err := d.DecodeBytesLen()
	if err != nil {
		return 0, err
	}
	if n < 0 || n > len(b) {
		return 0, fmt.Errorf("%w: field of %d bytes exceeds the limit of %d", errMalformed, n, len(b))
	}
	return n, d.ReadFull(b[:n])
}
