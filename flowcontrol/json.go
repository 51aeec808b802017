package flowcontrol

import (
	"encoding/json"
	"math"
)

// MarshalJSON encodes the rates as an object keyed by field name. An infinite or NaN rate is
// encoded as null, because JSON cannot represent it.
func (r Rates) MarshalJSON() ([]byte, error) {
	finite := func(f float64) *float64 {
		if math.IsInf(f, 0) || math.IsNaN(f) {
			return nil
		}
		return &f
	}
	return json.Marshal(struct{ Desired, Maximum, Capacity *float64 }{finite(r.Desired), finite(r.Maximum), finite(r.Capacity)})
}
