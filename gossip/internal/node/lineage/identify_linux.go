package lineage

import (
	"errors"
	"io/fs"
	"syscall"
)

func identify(info fs.FileInfo) (fileID, error) {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return fileID{}, errors.ErrUnsupported
	}
	return fileID{Inode: s.Ino, Changed: s.Ctim.Nano()}, nil
}
