package modeltest_test

import (
	"math/rand/v2"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// wallClockExpiry hides updates according to the reader's clock.
type wallClockExpiry struct {
	register
	now func() clock.Timestamp
}

func (m *wallClockExpiry) contents() any {
	shown := map[string]string{}
	for key, u := range m.keys {
		if u.Time+3<<16 > m.now() {
			shown[key] = string(u.Value)
		}
	}
	return shown
}

// wallClockExpiryConfig uses a clock that advances on every read.
func wallClockExpiryConfig() modeltest.Config[*wallClockExpiry] {
	var now clock.Timestamp
	tick := func() clock.Timestamp { now += 1 << 14; return now % (9 << 16) }
	cfg := keyedConfig(func() *wallClockExpiry { return &wallClockExpiry{*newRegister(), tick} })
	cfg.Drafts = func(rng *rand.Rand, _ *wallClockExpiry) []model.Draft {
		return []model.Draft{{Key: []byte("k"), Value: []byte{'a' + byte(rng.IntN(26))}}}
	}
	return cfg
}
