package swim

import (
	"math"
	"sync"
	"time"
)

// A lagMeter estimates this node's delay in handling input, for example when it is short of CPU. The
// estimate rises immediately and decays exponentially. It is safe for concurrent use.
type lagMeter struct {
	limit    time.Duration // caps the estimate, so that a long suspension is soon forgotten
	halfLife time.Duration

	mu   sync.Mutex
	peak time.Duration
	at   time.Time // when peak was observed
}

// observe records a delay of d.
func (m *lagMeter) observe(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.peak, m.at = max(m.decayed(now), min(d, m.limit)), now
}

// current returns the estimate.
func (m *lagMeter) current() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.decayed(time.Now())
}

// decayed returns the estimate at now. The caller holds m.mu.
func (m *lagMeter) decayed(now time.Time) time.Duration {
	return time.Duration(float64(m.peak) * math.Exp2(-float64(now.Sub(m.at))/float64(m.halfLife)))
}
