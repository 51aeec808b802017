// Package bookkeeping names the spaces in which the library describes its own nodes. A node can
// hold them without running the code that writes them, so it recognizes them by name.
package bookkeeping

import "strings"

const (
	// ReservedPrefix begins the names of the spaces that programs cannot attach.
	ReservedPrefix = "gossip:"
	// Tags is the space that holds the tags and readiness of the members.
	Tags = ReservedPrefix + "tags"
	// Groups is the space that lists the copies of all groups.
	Groups = "scuttlebutt.groups"
	// BlobStores is the space that lists the open blob stores.
	BlobStores = "scuttlebutt.blobs.stores"
)

// IsSpace reports whether a space holds only the library's bookkeeping. The pins of blobs are the
// program's data.
func IsSpace(name string) bool {
	return name == Groups || name == BlobStores || strings.HasPrefix(name, ReservedPrefix)
}
