// Package meta encodes the metadata that a node publishes through memberlist:
//
//	incarnation (16 bytes), version (1), Config.Format (1), packet key (32, only with certificates)
//
// An incarnation identifies a process. It consists of the start time and 8 random bytes, so
// [bytes.Compare] tells which of two processes with the same name started later. Earlier releases
// publish only a prefix of these fields.
package meta

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"net/netip"
	"time"
)

// Field sizes, in bytes.
const (
	IncarnationSize = 16
	PacketKeySize   = 32
)

// version is the byte that follows the incarnation.
const version = 1

// baseSize is the length of the metadata without a packet key.
const baseSize = IncarnationSize + 2

// NewIncarnation returns a new incarnation for a process that starts at the given time.
func NewIncarnation(now time.Time) []byte {
	b := make([]byte, IncarnationSize)
	binary.BigEndian.PutUint64(b, uint64(now.UnixNano()))
	_, _ = rand.Read(b[8:]) // never fails
	return b
}

// StartTime returns the time at which a process started, by its own clock.
func StartTime(incarnation []byte) time.Time {
	return time.Unix(0, int64(binary.BigEndian.Uint64(incarnation)))
}

// Encode returns a node's metadata, to which the caller appends the packet key, if any.
func Encode(incarnation []byte, format uint8) []byte {
	return append(bytes.Clone(incarnation), version, format)
}

// Incarnation returns the incarnation in a node's metadata. It returns nil for nodes of a release
// that does not support recipient marks, heartbeats, or standings.
func Incarnation(meta []byte) []byte {
	if len(meta) <= IncarnationSize {
		return nil
	}
	return meta[:IncarnationSize]
}

// Format returns the Config.Format in a node's metadata.
func Format(meta []byte) uint8 {
	if len(meta) <= IncarnationSize+1 {
		return 0
	}
	return meta[IncarnationSize+1]
}

// PacketKey returns the packet key in a node's metadata, or nil.
func PacketKey(meta []byte) []byte {
	if len(meta) < baseSize+PacketKeySize {
		return nil
	}
	return meta[baseSize:][:PacketKeySize]
}

// A Contact is an address, and optionally the process that is expected there.
type Contact struct {
	Addr        netip.AddrPort
	Incarnation []byte // nil means any process
}
