package gossip

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Release is the release number of this library, such as "0.4". [Member.Release] reports each member's release.
// See gossip/docs/upgrading.md.
const Release = release.Current

func (n *Node) releaseOf(m transport.Member) string { return release.Of(m, n.cfg.Transport == nil) }
