// Package release defines the library's release numbers, and determines which release a member runs.
//
// Every release has added a message format, and members announce the newest format that they can read. The
// format therefore identifies the release, even for releases that predate release numbers.
package release

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Current is the number of this release.
const Current = "0.4"

// byFormat maps the newest format of each release to the release number.
var byFormat = map[message.Format]string{
	message.FormatBase:     "0.1",
	message.FormatProofs:   "0.2",
	message.FormatPrefixes: "0.3",
	message.FormatPrunings: Current,
}

// Of returns the release of a member, or "" if it is unknown. Only the built-in transport always reports
// the format. With other transports, format 0 usually means that the format was not reported.
func Of(m transport.Member, isBuiltIn bool) string {
	switch format := message.Format(m.Format); {
	case m.Self:
		return Current
	case format == message.FormatBase && !isBuiltIn:
		return ""
	case format >= message.Formats:
		return ">" + Current
	default:
		return byFormat[format]
	}
}
