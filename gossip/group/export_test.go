package group

// DropMessages drops the messages that arrive for g, as a full queue does, until resume is called. The
// member stays live, and still issues receipts.
func (g *Group) DropMessages() (resume func()) {
	endpoints := &g.endpoint.carrier.endpoints
	endpoints.Delete(g.name)
	return func() { endpoints.Store(g.name, g.endpoint) }
}
