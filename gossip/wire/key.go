package wire

// A long key may omit a prefix that it shares with the previous key of its run. The keys of lists
// and texts are paths in a tree, so neighbors share most of their bytes.

const (
	// minSharingKey is the length from which a key omits a prefix. Shorter keys would save little, and
	// the decoder would have to copy them.
	minSharingKey = 32
	// keyBlock is the unit in which prefixes are measured. If it were one byte, an eavesdropper who can
	// write keys could use message sizes to guess another key byte by byte.
	keyBlock = 8
	// keyGrowth limits the omitted bytes of a run to this multiple of the bytes that it has on the
	// wire. Without it, a short message could expand to any size.
	keyGrowth = 12
)

// sharedPrefix returns the number of bytes that key may omit.
func (r *run) sharedPrefix(key []byte) (n int) {
	limit := min(len(key), len(r.key), r.keyCredit)
	for n+keyBlock <= limit && [keyBlock]byte(key[n:]) == [keyBlock]byte(r.key[n:]) {
		n += keyBlock
	}
	return n
}

// recordKey advances past an update that omitted shared bytes of its key, and whose value has
// valueSize bytes.
func (r *run) recordKey(key []byte, shared, valueSize int) {
	const maxCredit = 1 << 24 // prevents overflow
	sent := min(minUpdate+len(key)-shared+valueSize, maxCredit)
	r.key, r.keyCredit = key, min(r.keyCredit-shared+keyGrowth*sent, maxCredit)
}

// key writes a key as one element, and returns the length of the prefix that it omitted.
func (w *writer) key(key []byte) (shared int) {
	if len(key) >= minSharingKey {
		shared = w.run.sharedPrefix(key)
	}
	if shared == 0 {
		w.bin(key)
		return 0
	}
	l := w.begin(2)
	w.uint(uint64(shared / keyBlock))
	w.bin(key[shared:])
	w.end(l)
	return shared
}

// key reads a key, and returns it with the length of the prefix that was omitted.
func (r *reader) key() (key []byte, shared int) {
	if !r.isArray() {
		return r.bin("key"), 0
	}
	l := r.open("key")
	shared = keyBlock * int(r.upTo(uint64(min(len(r.run.key), r.run.keyCredit)/keyBlock), "prefix of a key"))
	key = r.bin("key")
	r.close(l, "key")
	if shared == 0 || r.err != nil {
		return key, 0
	}
	return r.expand(r.run.key[:shared], key), shared
}
