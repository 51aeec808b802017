//go:build !linux

package access

// stampOf returns the zero stamp, so every request reads the file.
func stampOf(string) stamp { return stamp{} }
