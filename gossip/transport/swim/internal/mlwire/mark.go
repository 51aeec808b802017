package mlwire

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// A recipient mark says which process a message is for. An address can pass to another process,
// even one of an unrelated cluster with the same name, key, and node names, which must not accept
// the message.
//
//	packet  label, then encrypted: markType, the message's CRC-32 xor id, message
//	stream  label, markType, id, encrypted message
//	id      the last 4 bytes of the recipient's incarnation
//
// In a packet, the mark replaces memberlist's checksum, so it takes no extra space.
//
// Messages to seeds have no mark, because any node at that address will do. Neither do messages to
// plain memberlist nodes. Nor do replies to probes: their recipient was there a moment ago, and may
// be a new process at a known name and address that this node has not heard of yet.
const (
	markType  = 'T' // not one of memberlist's message types
	idBytes   = 4
	markBytes = 1 + idBytes // the same size as memberlist's checksum
)

// idOf returns the part of an incarnation that marks contain.
func idOf(incarnation []byte) []byte { return incarnation[meta.IncarnationSize-idBytes:] }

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
func MarkPacket(msg, incarnation []byte) []byte {
	if incarnation == nil {
		return msg
	}
	msg = stripChecksum(msg)
	b := make([]byte, 0, markBytes+len(msg))
	b = binary.BigEndian.AppendUint32(append(b, markType), markedChecksum(msg, incarnation))
	return append(b, msg...)
}

// UnmarkPacket removes the mark from a packet's message, if it has one. It returns
// [ErrWrongRecipient] if the mark is for another incarnation.
func UnmarkPacket(msg, incarnation []byte) ([]byte, error) {
	if len(msg) <= markBytes || msg[0] != markType {
		return msg, nil
	}
	sum, msg := binary.BigEndian.Uint32(msg[1:]), msg[markBytes:]
	if sum != markedChecksum(msg, incarnation) {
		return nil, ErrWrongRecipient
	}
	return msg, nil
}

// markedChecksum returns a checksum of msg that is valid only for one incarnation.
func markedChecksum(msg, incarnation []byte) uint32 {
	return crc32.ChecksumIEEE(msg) ^ binary.BigEndian.Uint32(idOf(incarnation))
}
