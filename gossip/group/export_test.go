package group

import "github.com/insecure-scuttlebutt/scuttlebutt/model"

// DropMessages drops the messages that arrive for g, as a full queue does, until resume is called. The
// member stays live.
func (g *Group) DropMessages() (resume func()) {
	endpoints := &g.endpoint.carrier.endpoints
	endpoints.Delete(g.name)
	return func() { endpoints.Store(g.name, g.endpoint) }
}

// NewDirectory returns a directory that is not attached, and a function that looks up its keys.
func NewDirectory() (_ model.Handle, has func(key string) bool) {
	d := new(directory)
	d.Codec, _ = model.DefaultCodec[entry]() // Bind reports the same error
	return d, func(key string) bool {
		_, ok := d.Get(key)
		return ok
	}
}

// EntryExpires reports whether a node's entry for a group has a TTL.
func (h *Host) EntryExpires(group, node string) bool {
	_, expires, _ := h.directory.GetWithExpiry(keyOf(group, node))
	return !expires.IsZero()
}
