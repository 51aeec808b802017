package members

// IsAbsent reports whether a node had failed less than RemoveAfter before the latest view. It does not modify c.
func (c *Census) IsAbsent(node string) bool { return c.statusOf(node).absent }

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
