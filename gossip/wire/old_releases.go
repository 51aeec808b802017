package wire

import (
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
)

// Releases up to 0.13 are refused. Each of their messages either has a version before Version, or
// holds the sender's limit on the size of an update in the release field. Later releases write 0
// there.

// oldestVersion is the first wire version that any release has sent. All versions begin with the
// same fields, up to the exchange ID.
const oldestVersion = 5

// An OldReleaseError means that the sender of a message runs a release that this one refuses. It
// wraps [ErrVersion].
type OldReleaseError struct {
	Node string // the sender
}

func (e *OldReleaseError) Error() string {
	return fmt.Sprintf("%v: node %q runs release %s; %s", ErrVersion, e.Node, release.Refused, release.Advice)
}

// Unwrap returns [ErrVersion].
func (e *OldReleaseError) Unwrap() error { return ErrVersion }

// refuseIf ends decoding with an OldReleaseError if isOld is set, unless it has already failed.
func (r *reader) refuseIf(isOld bool, sender string) {
	if isOld && r.err == nil {
		r.abort(&OldReleaseError{Node: sender})
	}
}
