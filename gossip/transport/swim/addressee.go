package swim

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"net/netip"
	"strings"
)

const (
	markType  = 'T' // not one of memberlist's message types
	idBytes   = 4
	markBytes = 1 + idBytes // the same size as memberlist's checksum
)

var errNotForUs = errors.New("the message is corrupt, or meant for a process that previously had this address")

// version is the byte that follows the incarnation.
const metaVersion = 1

// baseSize is the length of the metadata without a packet key.
const metaBytes = incarnationBytes + 2

func newMeta(incarnation []byte, format uint8) []byte {
	return append(bytes.Clone(incarnation), metaVersion, format)
}

// Format returns the Config.Format in a node's metadata.
func formatOf(meta []byte) uint8 {
	if len(meta) <= incarnationBytes+1 {
		return 0
	}
	return meta[incarnationBytes+1]
}

// Incarnation returns the incarnation in a node's metadata. It returns nil for nodes of a release
// that does not support recipient marks, heartbeats, or standings.
func processOf(meta []byte) []byte {
	if len(meta) <= incarnationBytes {
		return nil
	}
	return meta[:incarnationBytes]
}

// idOf returns the part of an incarnation that marks contain.
func idOf(incarnation []byte) []byte { return incarnation[incarnationBytes-idBytes:] }

// streamMark returns the mark that precedes a stream message to an incarnation, or nil if that is
// nil.
func streamMark(incarnation []byte) []byte {
	if incarnation == nil {
		return nil
	}
	return append([]byte{markType}, idOf(incarnation)...)
}

// MarkPacket addresses a packet's message to an incarnation. If that is nil, any process accepts
// the message.
func markPacket(msg, incarnation []byte) []byte {
	if incarnation == nil {
		return msg
	}
	if len(msg) > markBytes && msg[0] == typeChecksum {
		msg = msg[markBytes:]
	}
	b := make([]byte, 0, markBytes+len(msg))
	b = binary.BigEndian.AppendUint32(append(b, markType), markedChecksum(msg, incarnation))
	return append(b, msg...)
}

// UnmarkPacket removes the mark from a packet's message, if it has one. It returns
// [ErrWrongRecipient] if the mark is for another incarnation.
func unmarkPacket(msg, incarnation []byte) ([]byte, error) {
	if len(msg) <= markBytes || msg[0] != markType {
		return msg, nil
	}
	sum, msg := binary.BigEndian.Uint32(msg[1:]), msg[markBytes:]
	if sum != markedChecksum(msg, incarnation) {
		return nil, errNotForUs
	}
	return msg, nil
}

// markedChecksum returns a checksum of msg that is valid only for one incarnation.
func markedChecksum(msg, incarnation []byte) uint32 {
	return crc32.ChecksumIEEE(msg) ^ binary.BigEndian.Uint32(idOf(incarnation))
}

// IsProbeReply reports whether an outgoing packet starts with the reply to a probe. Other messages
// may be piggybacked on it.
func isAnswer(msg []byte) bool {
	msg = firstPart(msg)
	return msg[0] == typeAck || msg[0] == typeNack
}

// expectsReply reports whether an outgoing packet is a probe or a query.
func expectsReply(msg []byte) bool {
	tag := msg[len(msg)-1]
	msg = firstPart(msg)
	return msg[0] == typePing || msg[0] == typeIndirectPing || msg[0] == typeUser && (tag == queryTag || tag == standingTag)
}

// firstPart strips the checksum and the compound header from a packet's message.
func firstPart(msg []byte) []byte {
	if len(msg) > 5 && msg[0] == typeChecksum {
		msg = msg[5:]
	}
	if len(msg) > 2 && msg[0] == typeCompound && len(msg) > 2+2*int(msg[1]) {
		msg = msg[2+2*int(msg[1]):]
	}
	return msg
}

// A Contact is an address, and optionally the process that is expected there.
type contact struct {
	addr    netip.AddrPort
	process []byte // nil means any process
}

// memberlist passes the name of the destination to its transport. These prefixes, which no real
// node name has, let a name carry a hex-encoded value instead.
const incarnationPrefix = "\x00process "

// JoinTarget returns c in the form that Memberlist.Join takes.
func (c contact) String() string {
	if c.process == nil {
		return c.addr.String()
	}
	return incarnationPrefix + hex.EncodeToString(c.process) + "/" + c.addr.String()
}

// processNamed returns the process that a name of memberlist's stands for.
func (t *Transport) processNamed(name string) []byte {
	if digits, ok := strings.CutPrefix(name, incarnationPrefix); ok {
		incarnation, err := hex.DecodeString(digits)
		if err != nil || len(incarnation) != incarnationBytes {
			return nil
		}
		return incarnation
	}
	return t.roster.process(name)
}
