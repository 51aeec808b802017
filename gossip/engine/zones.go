package engine

// SetZone records the zone of a peer, according to membership. Call it after [Engine.SetPeer] has
// reported the peer as alive, and whenever its zone changes.
func (e *Engine) SetZone(name, zone string) {
	if p := e.peers.byName[name]; p != nil {
		p.zone = zone
		e.peers.local.set(p, p.state == PeerAlive && !e.peers.isRemote(p))
	}
}
