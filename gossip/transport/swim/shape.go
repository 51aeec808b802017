package swim

import (
	"bytes"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// memberlist's message types, which are the first byte of a message. Types that nodes never send,
// such as compressed messages, are omitted here and rejected.
const (
	typePing         = 0
	typeIndirectPing = 1
	typeAck          = 2
	typeSuspect      = 3
	typeAlive        = 4
	typeDead         = 5
	typePushPull     = 6 // a member list, over TCP
	typeCompound     = 7 // several other messages
	typeUser         = 8 // datagrams, queries, and their replies
	typeNack         = 11
	typeChecksum     = 12 // a CRC-32, followed by another message
	typeError        = 13 // a reply over TCP
)

const (
	maxFields          = 16        // per message
	maxFieldName       = 32        // bytes
	maxFieldBytes      = 1024      // a name, an address, metadata, or an error text
	maxList            = 20 << 20  // memberlist's own limit for a member list
	listNodesPerMember = 4         // nodes in a list for each of Config.MaxMembers
	minListNodes       = 4 * 10000 // nodes in a list that every node accepts
)

type byteReader interface {
	io.Reader
	io.ByteScanner
}

// CheckPacket validates the message in a packet. User messages may hold datagrams of up to
// maxDatagram bytes.
func checkPacket(b []byte, maxDatagram int) error {
	if len(b) > 5 && b[0] == typeChecksum {
		b = b[5:] // memberlist verifies it
	}
	parts, ok := splitCompound(b)
	if !ok {
		return fmt.Errorf("%w: truncated compound message", errMalformed)
	}
	for _, part := range parts {
		if err := checkPart(part, maxDatagram); err != nil {
			return err
		}
	}
	return nil
}

func checkPart(b []byte, maxDatagram int) error {
	if len(b) == 0 {
		return fmt.Errorf("%w: empty", errMalformed)
	}
	switch b[0] {
	case typeUser:
		if n := len(b) - 2; n > maxDatagram { // without the type and swim's tag
			return fmt.Errorf("%w: datagram of %d bytes exceeds the limit of %d", errMalformed, n, maxDatagram)
		}
		return nil
	case typePing, typeIndirectPing, typeAck, typeSuspect, typeAlive, typeDead, typeNack:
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

// checkStream reads one message to its end and validates it. It must be of one of the given types,
// and a member list may have at most maxNodes entries.
func checkStream(r byteReader, maxNodes int, types ...byte) error {
	kind, err := r.ReadByte()
	if err != nil {
		return err
	}
	if !bytes.Contains(types, []byte{kind}) {
		return fmt.Errorf("%w: type %d is not allowed on this connection", errMalformed, kind)
	}
	d := msgpack.NewDecoder(r)
	if kind != typePushPull {
		return checkFields(d, nil)
	}
	var n, state int64
	if err := checkFields(d, map[string]*int64{"Nodes": &n, "UserStateLen": &state}); err != nil {
		return err
	}
	if n < 0 || n > int64(maxNodes) || state != 0 {
		return fmt.Errorf("%w: member list has %d members and %d bytes of user state; the limits are %d and 0", errMalformed, n, state, maxNodes)
	}
	for range n {
		if err := checkFields(d, nil); err != nil {
			return err
		}
	}
	return nil
}

// checkFields reads a MessagePack map and checks that its fields are few, small, and flat. It
// accepts any names, so that later versions of memberlist can add fields. It stores the values of
// the integer fields named in numbers.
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
		default: // DecodeInt64 rejects everything but integers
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

// readBytes reads a string or byte slice into b, and returns its length.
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
