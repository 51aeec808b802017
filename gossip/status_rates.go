package gossip

import (
	"encoding/json"
	"math"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
)

// RateStatus has the fields of [flowcontrol.Rates]. Unlike that type, it can be encoded as JSON
// even if a rate is infinite.
type RateStatus flowcontrol.Rates

// MarshalJSON encodes the rates as an object keyed by field name. An infinite or NaN rate is
// encoded as null, because JSON cannot represent it.
func (r RateStatus) MarshalJSON() ([]byte, error) {
	finite := func(f float64) *float64 {
		if math.IsInf(f, 0) || math.IsNaN(f) {
			return nil
		}
		return &f
	}
	return json.Marshal(struct{ Desired, Maximum, Capacity *float64 }{finite(r.Desired), finite(r.Maximum), finite(r.Capacity)})
}

// UnmarshalJSON decodes the result of [RateStatus.MarshalJSON]. A null rate becomes positive
// infinity, which means unlimited. A rate that data omits is unchanged.
func (r *RateStatus) UnmarshalJSON(data []byte) error {
	loaded := *r
	fields := struct{ Desired, Maximum, Capacity *float64 }{&loaded.Desired, &loaded.Maximum, &loaded.Capacity}
	if err := json.Unmarshal(data, &fields); err != nil {
		return err
	}

	orInfinity := func(f *float64) float64 {
		if f == nil {
			return math.Inf(1)
		}
		return *f
	}
	*r = RateStatus{orInfinity(fields.Desired), orInfinity(fields.Maximum), orInfinity(fields.Capacity)}
	return nil
}
