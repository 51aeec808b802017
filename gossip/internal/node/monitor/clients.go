package monitor

const (
	clientOption = "SyncConfig.Client"

	// ClientAdvice is the remedy when absent stream peers hold up collection. Only a program that
	// syncs with other nodes over streams can see it.
	ClientAdvice = "stream peers are absent: if they are clients that come and go, set " + clientOption +
		" on the server's end only, and use Retire for those that will not return"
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
