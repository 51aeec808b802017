//go:build !(darwin || freebsd || linux)

package lineage

import (
	"errors"
	"io/fs"
)

func identify(fs.FileInfo) (fileID, error) { return fileID{}, errors.ErrUnsupported }
