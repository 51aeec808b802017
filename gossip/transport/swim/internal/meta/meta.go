// Package meta encodes the metadata that a node publishes through memberlist:
//
//	incarnation (16 bytes), release (1), format (1), optionally padding (32),
//	details: flags (1), the zone and each relay after its length (1), optionally 255 and After (8)
//
// An incarnation identifies a process. It consists of the start time and 8 random bytes, so
// [bytes.Compare] tells which of two processes with the same name started later.
//
// The padding shows that the node has a certificate. Its contents are ignored. A reader takes any
// 32 bytes after the format for padding, so a node without a certificate also adds it if its
// details are that long, and sets a flag that says so.
//
// A plain memberlist node has none of these fields. The releases that a node refuses publish only a
// prefix of them, from which [Release] can still name them.
package meta

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
)

// Field sizes, in bytes.
const (
	IncarnationSize = 16
	paddingSize     = 32
)

// baseSize is the length of the metadata without padding and details.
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

// formatMark fills the byte in which releases up to 0.13 announce their newest message format.
// Later releases expect the byte, but ignore its value.
const formatMark = 11

// Encode returns the part of a node's metadata that never changes. [Complete] adds the rest.
func Encode(incarnation []byte) []byte {
	return append(bytes.Clone(incarnation), release.Serial, formatMark)
}

// Incarnation returns the incarnation in a node's metadata. It returns nil for a plain memberlist
// node, and for a refused node of release 0.1, because neither accepts recipient marks.
func Incarnation(meta []byte) []byte {
	if len(meta) <= IncarnationSize {
		return nil
	}
	return meta[:IncarnationSize]
}

// Release returns the release of the node that published the metadata, or "" if it is unknown.
func Release(meta []byte) string {
	switch {
	case len(meta) == IncarnationSize:
		return release.BySerial(1)
	case hasSerial(meta):
		return release.BySerial(meta[IncarnationSize])
	case len(meta) >= baseSize:
		return release.ByFormat(meta[IncarnationSize+1])
	}
	return ""
}

// hasSerial reports whether the metadata has the serial number of a release. Releases 0.2 to 0.4
// publish 1 in its place.
func hasSerial(meta []byte) bool {
	return len(meta) > IncarnationSize && meta[IncarnationSize] >= release.FirstSerial
}

// HasCertificate reports whether the node that published the metadata has a certificate.
func HasCertificate(meta []byte) bool {
	isPadded, details := split(meta)
	isDisclaimed := len(details) > 0 && details[0]&flagNoCertificate != 0
	return isPadded && !isDisclaimed
}

// split reports whether the metadata has padding, and returns the encoded details.
func split(meta []byte) (isPadded bool, details []byte) {
	rest := meta[min(len(meta), baseSize):]
	if len(rest) < paddingSize {
		return false, rest
	}
	return true, rest[paddingSize:]
}

// Details is the part of a node's metadata that can change while it runs. A plain memberlist node
// has the zero value.
type Details struct {
	Zone     string
	Routes   bool     // the node accepts packets over links, and control packets
	LacksUDP bool     // others must not assume that UDP reaches the node
	Relays   []string // if the node cannot be dialed, the peers to which it keeps links
	Tracks   bool     // the node tracks processes; see Process
	After    uint64   // see Process; published only with Tracks
	Calls    bool     // the node accepts calls
}

// MaxRelays is the maximum length of Details.Relays.
const MaxRelays = 2

const (
	flagNoCertificate = 1 << iota // the padding does not stand for a certificate
	flagRoutes
	flagLacksUDP
	flagTracks
	flagCalls
)

// afterMark precedes Details.After. As the length of a relay, it would exceed the remaining bytes.
const afterMark = 255

// Encode returns the encoding of d.
func (d Details) Encode() []byte {
	flags := byte(0)
	if d.Routes {
		flags |= flagRoutes
	}
	if d.LacksUDP {
		flags |= flagLacksUDP
	}
	if d.Tracks {
		flags |= flagTracks
	}
	if d.Calls {
		flags |= flagCalls
	}
	b := appendString([]byte{flags}, d.Zone)
	for _, name := range d.Relays {
		b = appendString(b, name)
	}
	if d.Tracks && d.After != 0 {
		b = binary.BigEndian.AppendUint64(append(b, afterMark), d.After)
	}
	return b
}

// Complete returns a node's metadata, given the result of [Encode].
func Complete(base []byte, hasCertificate bool, d Details) []byte {
	details := d.Encode()
	if !hasCertificate && len(details) < paddingSize {
		return slices.Concat(base, details)
	}

	if !hasCertificate {
		details[0] |= flagNoCertificate
	}
	return slices.Concat(base, make([]byte, paddingSize), details)
}

// DetailsOf returns the details in a node's metadata. Missing and truncated fields are zero.
func DetailsOf(meta []byte) (d Details) {
	_, b := split(meta)
	if len(b) == 0 {
		return d
	}
	d.Routes = b[0]&flagRoutes != 0
	d.LacksUDP = b[0]&flagLacksUDP != 0
	d.Tracks = b[0]&flagTracks != 0
	d.Calls = b[0]&flagCalls != 0
	d.Zone, b, _ = cutString(b[1:])
	for len(d.Relays) < MaxRelays {
		name, rest, ok := cutString(b)
		if !ok {
			break
		}
		d.Relays, b = append(d.Relays, name), rest
	}
	if d.Tracks && len(b) > 8 && b[0] == afterMark {
		d.After = binary.BigEndian.Uint64(b[1:])
	}
	return d
}

func appendString(b []byte, s string) []byte { return append(append(b, byte(len(s))), s...) }

func cutString(b []byte) (s string, rest []byte, ok bool) {
	if len(b) == 0 || len(b) <= int(b[0]) {
		return "", nil, false
	}
	end := 1 + int(b[0])
	return string(b[1:end]), b[end:], true
}

// A Contact is an address, and optionally the process that is expected there.
type Contact struct {
	Addr        netip.AddrPort
	Incarnation []byte // nil means any process
}
