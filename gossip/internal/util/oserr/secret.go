package oserr

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// fileName matches text that is unlikely to be a key or a token.
var fileName = regexp.MustCompile(`^(` +
	`\S*\.[A-Za-z]\w{0,6}` + // it has an extension
	`|[a-z_-]{0,15}` + // it is a short word
	`|[a-z_-]{0,15}(/[a-z0-9_.-]{0,30})+` + // it has directories, and no capitals as in base64
	`)$`)

// HideSecret returns the error of a call such as [os.Open], without a path that may be a secret: a
// program may have passed a file's contents instead of its name. It keeps the part of the path that
// exists, and keeps the rest only if that looks like a file name.
func HideSecret(err error) error {
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}

	existing := existingPrefix(pathErr.Path)
	if fileName.MatchString(filepath.ToSlash(pathErr.Path[len(existing):])) {
		return err
	}
	if existing != "" {
		existing += string(filepath.Separator)
	}
	return &fs.PathError{Op: pathErr.Op, Path: existing + "[redacted: looks like a secret, not a file name]", Err: pathErr.Err}
}

// existingPrefix returns the longest run of leading elements of path that names a file or
// directory.
func existingPrefix(path string) (prefix string) {
	for end := 1; end <= len(path); end++ {
		if end < len(path) && !os.IsPathSeparator(path[end]) {
			continue
		}
		if _, err := os.Lstat(path[:end]); err != nil {
			break
		}
		prefix = path[:end]
	}
	return prefix
}
