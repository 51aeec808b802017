package wire

import (
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// This file describes the versions before Version for the decoder. Release 0.13 reads
// Version, but sends an older one if a message needs nothing newer, or if it has not yet heard from
// the receiver. Delete this file once a rolling upgrade from 0.13 is no longer supported.

// oldestVersion is the first wire version that any release has sent.
const oldestVersion = 5

// omissions lists the elements that an old version lacks. It is zero for Version.
type omissions struct {
	clocks      bool // the time is a single number, without the sender's clock and cluster time
	rangeStarts bool // a replica hash has no start
	sketch      bool // a digest has no sketch
	seats       bool // there are no seats, and a retirement has no retraction or prunings
}

// omissionsOf returns what a version lacks, and reports whether a supported peer may send it.
func omissionsOf(version uint64) (o omissions, isSupported bool) {
	switch version {
	case Version:
		return omissions{}, true
	case 9, 10:
		return omissions{seats: true}, true
	case 8:
		return omissions{seats: true, sketch: true}, true
	case 5:
		return omissions{seats: true, sketch: true, clocks: true, rangeStarts: true}, true
	}
	return omissions{}, false
}

// checkSender returns an error if a message of an old version shows that its sender cannot read
// Version. It needs only the kind, the sender, and the exchange ID.
//
// Such a node cannot complete an exchange, because both its SYN and its ACK are refused. The top
// byte of a SYN's exchange ID announces the newest version that the sender reads, and an ACK has
// the newest version that both nodes read.
func checkSender(version uint64, m *message.Message) error {
	_, isSupported := omissionsOf(version)
	announcesOlder := m.Kind == message.Syn && oldestVersion+m.Exchange>>56 < Version
	if isSupported && !announcesOlder && m.Kind != message.Ack {
		return nil
	}
	return fmt.Errorf("%w: node %q runs release 0.6 or earlier; %s", ErrVersion, m.From.Node, release.Advice)
}

// oldRelease writes the field in which release 0.13 announces its limit on the size of an update.
// That limit is never 0, and later releases write 0.
func (w *writer) oldRelease(isOld bool) {
	if isOld {
		w.uint(1)
	} else {
		w.uint(0)
	}
}

func (r *reader) oldRelease() bool { return r.uint("release field") != 0 }
