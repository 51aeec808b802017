package swim

import (
	"math"
	"time"
)

func probeLimit(nodes int, interval time.Duration) time.Duration {
	scale := max(1, math.Log10(float64(nodes)))
	return time.Duration(scale * scale * float64(interval))
}

// minProbeTimeout returns how long a TCP probe may take at least.
//
// A member that misses a UDP probe is probed over TCP. memberlist allows only Config.ProbeInterval
// for that, which can keep a large cluster busy with false alarms: when many nodes start on one
// machine they answer late, and each false failure makes work for all others, which then answer
// later still. The timeout therefore grows with the cluster. This does not delay detecting a
// crashed process, because its host refuses the connection immediately.
func (t *Transport) minProbeTimeout() time.Duration {
	others, _ := t.roster.counts()
	return min(probeLimit(others+1, t.cfg.ProbeInterval), t.cfg.TCPTimeout)
}

// SetDeadline implements net.Conn. It ignores memberlist's deadline for a probe if that is too
// early.
func (x *exchange) SetDeadline(end time.Time) error {
	if end.Before(x.minDeadline) {
		end = x.minDeadline
	}
	return x.conn.SetDeadline(end)
}
