package members

// IsAbsent reports whether tombstones are held for a node, as of the latest view. It does not modify c.
func (c *Census) IsAbsent(node string) bool {
	s := c.statusOf(node)
	return c.isAbsent(&s)
}

// WasMember reports whether a node that is not a member was one less than RemoveAfter before the latest view, according to
// membership or its reports. It does not modify c.
func (c *Census) WasMember(node string) bool { return c.statusOf(node).absent }

// Unreachable returns the sorted names of the counted nodes that are not members, and have neither left nor
// been retired. They include every voter that is not a member. It takes O(nodes).
func (v View) Unreachable() (names []string) {
	c := v.census
	c.walk(&c.root, 0, func(s *status) {
		if !s.member && c.mayBeAlive(s) {
			names = append(names, s.id.Node)
		}
	})
	return names
}
