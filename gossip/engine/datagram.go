package engine

// Where connections cannot be made, whatever does not fit into a datagram is lost. So
// when a peer to which there is no link has not answered twice in a row, messages of the
// exchanges that this node begins with it carry no more updates than a datagram has room
// for, and more of them follow each other (PULL and PUSH). Now and then one is tried
// that is not narrow.

const (
	// maxStreamFailures is how many exchanges in a row must have been without an answer.
	maxStreamFailures = 2
	// maxDatagramOnly is how many narrow ones there are until one is tried that is not.
	maxDatagramOnly = 8
)

// pathState is what is known of streams to a peer and back.
type pathState struct {
	unanswered   int32 // exchanges in a row that were not narrow
	datagramOnly int32 // exchanges since the last that was not
}

// isDatagramOnly decides whether the next exchange with a peer is narrow.
func (bc *broadcaster) isDatagramOnly(p *peer) bool {
	w := &p.path
	if w.unanswered < maxStreamFailures || w.datagramOnly == maxDatagramOnly || bc.links.To(p.name) != nil {
		w.datagramOnly = 0
		return false
	}
	w.datagramOnly++
	return true
}

// record notes whether an exchange was answered.
func (w *pathState) record(x *exchange, answered bool) {
	switch {
	case x.datagramOnly:
	case answered:
		w.unanswered = 0
	default:
		w.unanswered++
	}
}

// roomIn returns how many bytes of updates a message of an exchange may carry, of which so
// many are left.
func (pk *packer) roomIn(m *Message, x *exchange, left int) int {
	if !x.datagramOnly {
		return left
	}
	return min(left, pk.cfg.MaxDatagram-pk.cfg.Codec.Size(m))
}
