package engine

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

// formatShift is where the number of an exchange says which formats its initiator reads.
const formatShift = 56

// firstExchange returns the number before a node's first exchange. Its highest byte is the
// newest format that the node reads: so every SYN says it, in a place that nodes which know
// only FormatBase leave zero and do not look at. The rest is unlikely to repeat that of an
// earlier life, or to be that of a peer, even if all nodes have the same seed: two exchanges of
// one number between the same nodes would be confused.
func firstExchange(random uint64, h *updates.Hasher, self clock.Replica, reads Format) uint64 {
	random ^= h.Member(clock.Dot{Replica: self}, 0).Lo
	return random>>16 | uint64(reads)<<formatShift
}

// nextExchange returns the number of an exchange with p. Peers answer only higher ones than before,
// and a node whose machine was restored with its memory may have used the next ones: it leaves out
// many.
func nextExchange(last uint64, p *peer) uint64 {
	if !p.ignoredSyn {
		return last + 1
	}
	p.ignoredSyn = false
	return last + 1<<24
}

// formatShownBy returns the newest format that the sender of a message has shown to read.
func formatShownBy(m *Message) Format {
	if m.Kind == Syn {
		return max(m.Format, Format(m.Exchange>>formatShift))
	}
	return m.Format
}

// newestFormat returns the newest format that this node reads.
func (c *Config) newestFormat() Format { return Format(c.Formats - 1) }

// negotiateFormat notes the newest format that both this life of a peer and this node read.
func (e *Engine) negotiateFormat(p *peer, m *Message, out *Output) {
	waits := e.waitsForFormat(p)
	p.format = max(p.format, min(formatShownBy(m), e.cfg.newestFormat()))
	out.Fresh = out.Fresh || waits && !e.waitsForFormat(p)
}

// SetFormat records the newest format that a peer supports, according to membership. The peer's own
// messages take precedence, but in a large cluster most peers have not sent any yet.
func (e *Engine) SetFormat(name string, f Format) {
	if p := e.peers.byName[name]; p != nil {
		p.announcedFormat = min(f, e.cfg.newestFormat())
	}
}

// waitsForFormat reports whether live messages wait until it is known what a peer reads: without their
// proofs it might refuse the updates. The exchange that begins each link tells.
func (e *Engine) waitsForFormat(p *peer) bool {
	return e.cfg.Proofs && (p == nil || p.format == FormatBase)
}

// formatOf returns the format of a message to p. A SYN may meet another life of p, of
// another release, and a LIVE is the same for all who get it: feed may give it a later one.
func formatOf(kind Kind, p *peer) Format {
	if kind == Syn || kind == Live {
		return FormatBase
	}
	return p.format
}

// liveFormat returns the format of live messages with updates to p.
func (pk *packer) liveFormat(p *peer) Format {
	if pk.cfg.Proofs && p != nil && p.format >= FormatProofs {
		return FormatProofs
	}
	return FormatBase
}
