package gossip

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/metadata"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Release is the release number of this library, such as "0.6". [Member.Release] reports each member's release.
// See gossip/docs/upgrading.md.
const Release = release.Current

// memberRelease returns the release of a member, or "" if neither the transport nor the member reports it.
func (n *Node) memberRelease(m transport.Member) string {
	if hasSharedFormat(m) {
		return release.BySerial(metadata.DecodeProfile(n.profiles.Get(m)).Release)
	}
	return releaseOf(m)
}

// hasSharedFormat reports whether the transport reports only a peer's format, and several releases share
// that format.
func hasSharedFormat(m transport.Member) bool {
	return m.Format >= release.SharedFormat && releaseOf(m) == ""
}

// publishRelease adds this node's release to its profile. It is called only once hasSharedFormat is true for
// a peer, so clusters whose transport reports releases replicate no extra data.
func (n *Node) publishRelease() {
	err := n.editProfile(context.Background(), func(p *metadata.Profile) { p.Release = release.Serial })
	if err != nil {
		n.log.Debug("cannot tell the members this node's release", "error", err)
	}
}

// releaseOf returns the release of a member as the transport reports it, or "" if it is unknown. If the
// transport reports only the member's format, that identifies some releases.
func releaseOf(m transport.Member) string {
	switch {
	case m.Self:
		return Release
	case m.Release != "":
		return m.Release
	case m.Format < release.SharedFormat:
		return release.ByFormat(m.Format)
	case message.Format(m.Format) >= message.Formats:
		return release.Later
	}
	return ""
}
