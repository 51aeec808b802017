package index

// Hash returns the hash of key. With [Index.AppendHashed], it serves as a compact reference to the key.
func (x *Index[T, K]) Hash(key string) uint32 { return x.hasher.hash(key) }

// AppendHashed appends the items whose keys have hash h to items. Different keys can have the same hash.
// It must not run concurrently with a writer.
func (x *Index[T, K]) AppendHashed(items []*T, h uint32) []*T {
	dir := x.segments.Load()
	if dir == nil {
		return items
	}
	s := dir.at(h)
	i := s.home(h)
	for range s.groups {
		g := &s.groups[i]
		for j := range g.entries {
			if e := g.entries[j]; uint32(e>>32) == h {
				items = append(items, x.At(uint32(e)))
			}
		}
		if g.overflow == 0 {
			break
		}
		i = s.next(i)
	}
	return items
}
