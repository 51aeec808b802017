package metadata

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
)

// ProfileSpace is the name of the space that holds each member's encoded [Profile].
const ProfileSpace = bookkeeping.Tags

// A Profile holds a member's tags and readiness. They are one value, so that peers never see the
// readiness of a member without the tags that it had set before.
type Profile struct {
	Tags            map[string]string
	Ready, Draining bool
}

// The flags in the first byte of an encoded Profile.
const (
	flagReady = 1 << iota
	flagDraining
)

// CheckTags returns an error if a tag has no name, or is not valid UTF-8.
func CheckTags(tags map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		switch {
		case name == "":
			return fmt.Errorf("the tag with the value %.40q has no name", tags[name])
		case !utf8.ValidString(name) || !utf8.ValidString(tags[name]):
			return fmt.Errorf("tag %.40q is not valid UTF-8", name)
		}
	}
	return nil
}

// Encode returns a byte of flags, the number of tags, and the name and value of each tag in order of
// name. Each string follows its length, and numbers are uvarints.
func (p Profile) Encode() []byte {
	b := []byte{0}
	if p.Ready {
		b[0] |= flagReady
	}
	if p.Draining {
		b[0] |= flagDraining
	}
	b = binary.AppendUvarint(b, uint64(len(p.Tags)))
	for _, name := range slices.Sorted(maps.Keys(p.Tags)) {
		for _, s := range []string{name, p.Tags[name]} {
			b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
		}
	}
	return b
}

// DecodeProfile reverses [Profile.Encode]. It ignores unknown flags and trailing bytes, which a later
// release may add. It returns the zero Profile if b is empty or malformed.
func DecodeProfile(b []byte) Profile {
	if len(b) == 0 {
		return Profile{}
	}
	p := Profile{Ready: b[0]&flagReady != 0, Draining: b[0]&flagDraining != 0}
	count, n := binary.Uvarint(b[1:])
	if n <= 0 {
		return Profile{}
	}

	text := string(b) // the names and values share one copy
	for b = b[1+n:]; count > 0; count-- {
		var pair [2]string
		for i := range pair {
			size, n := binary.Uvarint(b)
			if n <= 0 || size > uint64(len(b)-n) {
				return Profile{}
			}
			start := len(text) - len(b) + n
			pair[i] = text[start : start+int(size)]
			b = b[n+int(size):]
		}
		if p.Tags == nil {
			p.Tags = map[string]string{}
		}
		p.Tags[pair[0]] = pair[1]
	}
	return p
}
