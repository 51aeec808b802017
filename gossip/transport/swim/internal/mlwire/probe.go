package mlwire

import (
	"bytes"
	"net/netip"

	"github.com/vmihailenco/msgpack/v5"
)

// PingSeq returns the sequence number of the direct probe with which a valid packet starts, if any.
func PingSeq(msg []byte) (seq uint32, ok bool) { return seqOf(msg, typePing) }

// AckSeq returns the sequence number of the answer to a probe with which a valid packet starts, if
// any.
func AckSeq(msg []byte) (seq uint32, ok bool) { return seqOf(msg, typeAck) }

func seqOf(msg []byte, typ byte) (seq uint32, ok bool) {
	msg = firstPart(msg)
	if len(msg) == 0 || msg[0] != typ {
		return 0, false
	}
	var n int64
	err := checkFields(msgpack.NewDecoder(bytes.NewReader(msg[1:])), map[string]*int64{"SeqNo": &n})
	return uint32(n), err == nil
}

// Ping returns a probe for the named node. If the name is a [ProcessName], only the recipient mark
// says who must answer.
func Ping(seq uint32, name string) []byte {
	if IncarnationInName(name) != nil {
		name = ""
	}
	return encode(typePing, map[string]any{"SeqNo": seq, "Node": name})
}

// PingFrom returns a probe that names its sender, so that the answer can take a detour.
func PingFrom(seq uint32, name, sender string, addr netip.AddrPort) []byte {
	return encode(typePing, map[string]any{
		"SeqNo": seq, "Node": name, "SourceNode": sender, "SourceAddr": addr.Addr().AsSlice(), "SourcePort": addr.Port(),
	})
}

// Ack returns the answer to a probe.
func Ack(seq uint32) []byte { return encode(typeAck, map[string]any{"SeqNo": seq}) }

func encode(typ byte, fields map[string]any) []byte {
	b, _ := msgpack.Marshal(fields) // never fails for numbers and strings
	return append([]byte{typ}, b...)
}
