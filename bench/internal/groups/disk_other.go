//go:build !unix

package groups

import "io/fs"

// allocated returns the size of a file, because its blocks are not available on this system.
func allocated(info fs.FileInfo) int64 { return info.Size() }
