package clock

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// These types have JSON methods because their fields are unexported. Text or binary methods would
// also change how other encoders, such as those of replicated values, treat them.

// MarshalJSON encodes v as a JSON object that maps "node/epoch" to a version. JSON cannot hold
// invalid UTF-8, so a key that contains any is first quoted with [strconv.Quote].
func (v Vector) MarshalJSON() ([]byte, error) {
	versions := make(map[string]Version, v.Len())
	for r, version := range v.All() {
		versions[formatReplica(r)] = version
	}
	return json.Marshal(versions)
}

// UnmarshalJSON replaces v with the vector that [Vector.MarshalJSON] encoded. It does not affect
// copies of v. If data is null or invalid, v is unchanged.
func (v *Vector) UnmarshalJSON(data []byte) error {
	var versions map[string]*Version
	if err := json.Unmarshal(data, &versions); err != nil {
		return fmt.Errorf("clock: invalid vector: %w", err)
	}
	if versions == nil {
		return nil
	}

	entries := make([]Entry, 0, len(versions))
	for key, version := range versions { // order: NewVector sorts the entries
		r, err := parseReplica(key)
		if err != nil {
			return err
		}
		if version == nil {
			return fmt.Errorf("clock: invalid vector: the version of %.100q is null", key)
		}
		entries = append(entries, Entry{r, *version})
	}

	*v = NewVector(entries)
	return nil
}

type dotJSON struct {
	Replica string
	Version Version
}

// MarshalJSON encodes the dots as an array. Replicas are written as in [Vector.MarshalJSON].
func (d dotsRef) MarshalJSON() ([]byte, error) {
	saved := []dotJSON{}
	for _, dot := range (Dots{d}).All() {
		saved = append(saved, dotJSON{formatReplica(dot.Replica), dot.Version})
	}
	return json.Marshal(saved)
}

// UnmarshalJSON replaces d with the list that MarshalJSON encoded. It does not affect copies of d.
func (d *dotsRef) UnmarshalJSON(data []byte) error {
	var saved []dotJSON
	if err := json.Unmarshal(data, &saved); err != nil {
		return fmt.Errorf("clock: invalid list of dots: %w", err)
	}

	dots := make([]Dot, len(saved))
	for i, dot := range saved {
		r, err := parseReplica(dot.Replica)
		if err != nil {
			return err
		}
		dots[i] = Dot{r, dot.Version}
	}

	*d = NewDots(dots).List
	return nil
}

// formatReplica returns valid UTF-8 that identifies r. Its two forms cannot be confused, because
// one ends in a digit and the other in a quotation mark.
func formatReplica(r Replica) string {
	if utf8.ValidString(r.Node) {
		return r.String()
	}
	return strconv.Quote(r.String())
}

// parseReplica parses the result of formatReplica.
func parseReplica(text string) (Replica, error) {
	if unquoted, err := strconv.Unquote(text); err == nil {
		text = unquoted
	}

	node, digits, ok := strings.CutLast(text, "/") // the name may contain slashes too
	epoch, err := strconv.ParseUint(digits, 10, 64)
	if !ok || err != nil {
		return Replica{}, fmt.Errorf("clock: invalid replica %.100q: want node/epoch", text)
	}
	return Replica{Node: node, Epoch: epoch}, nil
}
