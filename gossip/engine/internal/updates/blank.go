package updates

import (
	"bytes"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A blank is a tombstone that stands for an expired value with the same dot. Package state makes
// blanks, and gives each one of these values.
var (
	SureBlankMark     = []byte{1}
	DoubtfulBlankMark = []byte{2}
)

// IsBlank reports whether u is a blank.
func IsBlank(u *model.Update) bool {
	hasMark := bytes.Equal(u.Value, SureBlankMark) || bytes.Equal(u.Value, DoubtfulBlankMark)
	return u.Kind == model.Tombstone && hasMark
}

// BlankRank is the rank of every blank. It is the lowest rank, so a comparison never sends a blank
// to a node that has the value. A node of release 0.14 would count the two as a fork.
const BlankRank = 0

// Rank returns the number that represents an update in a comparison. Of two updates with the same
// dot, the one with the higher rank wins.
func (en Entry) Rank() uint64 {
	if IsBlank(en.Update) {
		return BlankRank
	}
	return en.Content
}
