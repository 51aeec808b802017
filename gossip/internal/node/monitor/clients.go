package monitor

const (
	clientOption = "SyncConfig.Client"

	// ClientAdvice is the remedy when absent stream peers hold up collection. Only a program that
	// syncs with other nodes over streams can see it.
	ClientAdvice = "stream peers are absent: if they are clients that come and go, set " + clientOption +
		" on the server's end only, and use Retire for those that will not return (if one does, deleted keys can come back)"
)

// AwaitsStreamPeers reports whether ClientAdvice applies. core.Mu must be held.
func (m *Monitor) AwaitsStreamPeers() bool { return m.core.Engine.AwaitsStreamPeers() }

// withClientAdvice adds ClientAdvice to a warning if it applies. core.Mu must be held.
func (m *Monitor) withClientAdvice(text string) string {
	if m.AwaitsStreamPeers() {
		return text + "; " + ClientAdvice
	}
	return text
}

// isOfflineClient reports whether a node is away without needing attention: membership does not
// list it, and it has no vote. Tombstones wait for it only until RemoveAfter has passed, and
// retiring it could bring deleted keys back, so warnings don't name it. core.Mu must be held.
func (m *Monitor) isOfflineClient(name string) bool {
	e := m.core.Engine
	c, _ := e.Contact(name)
	return !m.InGroup && !c.Member && e.IsGone(name) && e.IsAbsent(name)
}
