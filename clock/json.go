package clock

import "encoding/json"

// MarshalJSON encodes v as a JSON object that maps "node/epoch" to a version.
func (v Vector) MarshalJSON() ([]byte, error) {
	versions := make(map[string]Version, v.Len())
	for r, version := range v.All() {
		versions[r.String()] = version
	}
	return json.Marshal(versions)
}
