package keyio

import "github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"

// BatchBytes limits the total Size of a batch, unless a single entry is larger.
const BatchBytes = 256 << 10

// Size returns the number of bytes in the key and the value.
func (e Entry) Size() int { return len(e.Key) + len(e.Value) }

// FirstBatch returns the leading entries that an import writes in one edit. The result is empty
// only if entries is.
func FirstBatch(entries []Entry) []Entry {
	size := 0
	for i, e := range entries {
		size += e.Size()
		full := i == api.MaxBatch || size > BatchBytes
		if full && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
