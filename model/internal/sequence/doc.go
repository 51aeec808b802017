// Package sequence orders the elements of a list that several nodes edit concurrently.
//
// Each element has an immutable path, and the list is sorted by path. Paths are dense: there is
// always room for another between any two. They are also self-contained, so no element depends on
// another to find its position, and deleted elements can be forgotten.
//
// Paths form a tree, as in Fugue (M. Weidner and M. Kleppmann, "The Art of the Fugue: Minimizing
// Interleaving in Collaborative Text Editing", 2025). Inserts by two authors between the same
// neighbors go into separate subtrees, so they do not interleave. [Between] chooses the path for a
// new insert.
//
// Elements that are inserted together form a [Run] and share a path. A [List] holds runs, or parts
// of them, and finds elements by index or by position. [Diff] compares two lists, and
// [Gaps] remembers where elements were removed.
package sequence
