//go:build nopresencemap

package probe

// newPresenceStore is nil, because this release has no PresenceMap.
var newPresenceStore func() store
