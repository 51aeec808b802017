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

// An address may pass from one process to another, be it of a cluster with the same id, key and
// names that has nothing to do with this one. So what goes to a member says which process it
// is for, and no other one listens. Only a seed is spoken to whoever it is, for that is what
// seeds are for; and members of releases that know no such marks.
//
//	packet   label, sealed: mark, the message's CRC-32 xor id, message
//	stream   label, mark, id, sealed message
//	id       the last 4 bytes of the receiver's incarnation
//
// So packets are no longer than with the checksum that memberlist gives them.
//
// Answers to probes have no mark: who has just asked for them is there, and it may be a process
// that has taken its name and address over, of which the others do not know yet.

const (
	addressedMark = 'T' // no kind of memberlist's
	idBytes       = 4
	markBytes     = 1 + idBytes // as many as memberlist's checksum takes
)

var errNotForUs = errors.New("the message is corrupt, or meant for a process that previously had this address")

// A node's metadata is its incarnation, one byte more that says what it understands, and, if there
// is another one, Config.Format.
const metaVersion = 1

// metaBytes is how long what newMeta returns is. With certificates a packet key follows.
const metaBytes = incarnationBytes + 2

func newMeta(incarnation []byte, format uint8) []byte {
	return append(bytes.Clone(incarnation), metaVersion, format)
}

// formatOf returns the Config.Format in a node's metadata.
func formatOf(meta []byte) uint8 {
	if len(meta) <= incarnationBytes+1 {
		return 0
	}
	return meta[incarnationBytes+1]
}

// processOf returns the incarnation in a node's metadata; nil: it is of a release that knows
// nothing of marks, of beats or of standing.
func processOf(meta []byte) []byte {
	if len(meta) <= incarnationBytes {
		return nil
	}
	return meta[:incarnationBytes]
}

// idOf returns what marks have of a process.
func idOf(process []byte) []byte { return process[incarnationBytes-idBytes:] }

// streamMark returns what is in front of a message to a process on a connection; nothing for
// nil.
func streamMark(process []byte) []byte {
	if process == nil {
		return nil
	}
	return append([]byte{addressedMark}, idOf(process)...)
}

// markPacket returns a packet's message as it is sent to a process. nil: to whoever is there.
func markPacket(msg, process []byte) []byte {
	if process == nil {
		return msg
	}
	if len(msg) > markBytes && msg[0] == kindChecksum {
		msg = msg[markBytes:]
	}
	b := make([]byte, 0, markBytes+len(msg))
	b = binary.BigEndian.AppendUint32(append(b, addressedMark), sumFor(msg, process))
	return append(b, msg...)
}

// unmarkPacket takes the mark off a packet's message, if it has one, and reports whether it is
// for this process.
func unmarkPacket(msg, process []byte) ([]byte, error) {
	if len(msg) <= markBytes || msg[0] != addressedMark {
		return msg, nil
	}
	sum, msg := binary.BigEndian.Uint32(msg[1:]), msg[markBytes:]
	if sum != sumFor(msg, process) {
		return nil, errNotForUs
	}
	return msg, nil
}

// sumFor returns a checksum that is right for one process.
func sumFor(msg, process []byte) uint32 {
	return crc32.ChecksumIEEE(msg) ^ binary.BigEndian.Uint32(idOf(process))
}

// isAnswer reports whether a packet that memberlist sends answers a probe. Other messages may
// follow that.
func isAnswer(msg []byte) bool {
	msg = firstPart(msg)
	return msg[0] == kindAck || msg[0] == kindNack
}

// isQuestion reports whether a packet that memberlist sends wants an answer.
func isQuestion(msg []byte) bool {
	tag := msg[len(msg)-1]
	msg = firstPart(msg)
	return msg[0] == kindPing || msg[0] == kindIndirectPing || msg[0] == kindUser && (tag == questionTag || tag == standingTag)
}

// firstPart returns a packet's message from its first part on.
func firstPart(msg []byte) []byte {
	if len(msg) > 5 && msg[0] == kindChecksum {
		msg = msg[5:]
	}
	if len(msg) > 2 && msg[0] == kindCompound && len(msg) > 2+2*int(msg[1]) {
		msg = msg[2+2*int(msg[1]):]
	}
	return msg
}

// contact is where to look for somebody: a process, or whoever is there.
type contact struct {
	addr    netip.AddrPort
	process []byte // nil: anybody
}

// processName begins what memberlist takes for the name of a node: it hands that back when it
// connects. No node has such a name.
const processName = "\x00process "

// String returns the contact as memberlist takes it.
func (c contact) String() string {
	if c.process == nil {
		return c.addr.String()
	}
	return processName + hex.EncodeToString(c.process) + "/" + c.addr.String()
}

// processNamed returns the process that a name of memberlist's stands for.
func (t *Transport) processNamed(name string) []byte {
	if digits, ok := strings.CutPrefix(name, processName); ok {
		process, err := hex.DecodeString(digits)
		if err != nil || len(process) != incarnationBytes {
			return nil
		}
		return process
	}
	return t.roster.process(name)
}
