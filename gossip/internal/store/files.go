package store

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Files is the directory that holds a store. Implementations must be safe for concurrent use.
type Files interface {
	// Names returns the names of all files, in any order.
	Names() ([]string, error)
	// Open opens a file for reading from the start.
	Open(name string) (io.ReadCloser, error)
	// Create creates a new file, and preallocates size bytes if possible. Unwritten bytes must read
	// as zeros or as the end of the file.
	Create(name string, size int64) (File, error)
	// Rename renames a file. The new name is never in use.
	Rename(from, to string) error
	// Remove removes a file.
	Remove(name string) error
	// Sync makes all earlier calls to Create, Rename, and Remove durable.
	Sync() error
}

// Volume is an optional extension of [Files]. In a Volume, a store releases the space that its logs
// no longer need, adapts to a nearly full disk, and never renames or removes an open file.
type Volume interface {
	Files
	// Reopen opens an existing file for writing, and keeps its contents.
	Reopen(name string) (File, error)
	// Truncate shortens a closed file to size bytes. The change need not be durable.
	Truncate(name string, size int64) error
	// Free returns the number of bytes by which the files can grow, or math.MaxInt64 if that is
	// unknown.
	Free() int64
}

// File is a file that is open for writing. Only one goroutine uses it at a time. After an error, it
// may be closed twice.
type File interface {
	io.WriterAt
	io.Closer
	// Sync makes all earlier writes durable.
	Sync() error
}

// kind is the type of a file. It is stored in the header, after the magic string.
type kind byte

const (
	logKind      kind = 'l'
	snapshotKind kind = 's'
	backupKind   kind = 'b' // a stream, never a file in the store's directory
)

// prefixes maps each kind of file to the prefix of its name.
var prefixes = map[kind]string{logKind: "log-", snapshotKind: "snap-"}

// tempSuffix ends the name of a file that is still being written. Open never loads such a file.
const tempSuffix = ".new"

// file is the parsed name of a log or snapshot.
type file struct {
	kind   kind
	number uint64
	temp   bool
}

func (f file) String() string {
	if f.kind == backupKind {
		return "backup"
	}
	name := fmt.Sprintf("%s%08d", prefixes[f.kind], f.number)
	if f.temp {
		name += tempSuffix
	}
	return name
}

// parseName parses a file name. It returns false for any name but that of a log or snapshot,
// because the directory may contain other files.
func parseName(name string) (f file, ok bool) {
	rest, isTemp := strings.CutSuffix(name, tempSuffix)
	for _, k := range []kind{logKind, snapshotKind} {
		if digits, found := strings.CutPrefix(rest, prefixes[k]); found {
			n, err := strconv.ParseUint(digits, 10, 64)
			f = file{kind: k, number: n, temp: isTemp}
			return f, err == nil && f.String() == name
		}
	}
	return f, false
}

// listFiles returns the store's logs and snapshots, including temporary ones.
func listFiles(files Files) ([]file, error) {
	names, err := files.Names()
	if err != nil {
		return nil, fmt.Errorf("store: list files: %w", err)
	}
	var all []file
	for _, name := range names {
		if f, ok := parseName(name); ok {
			all = append(all, f)
		}
	}
	return all, nil
}

// removeFiles removes the files for which old returns true. It durably removes snapshots first,
// because a crash must not leave a snapshot without its logs.
func removeFiles(files Files, old func(file) bool) error {
	all, err := listFiles(files)
	if err != nil {
		return err
	}
	for _, k := range []kind{snapshotKind, logKind} {
		removed := false
		for _, f := range all {
			if f.kind != k || !old(f) {
				continue
			}
			if err := files.Remove(f.String()); err != nil {
				return fmt.Errorf("store: remove %v: %w", f, err)
			}
			removed = true
		}
		if !removed || k == logKind {
			continue
		}
		if err := syncDir(files); err != nil {
			return err
		}
	}
	return nil
}

// createTemp creates a file under its temporary name and writes its header.
func createTemp(files Files, h header, size int64) (File, error) {
	h.temp = true
	w, err := files.Create(h.file.String(), size)
	if err != nil {
		return nil, fmt.Errorf("store: create %v: %w", h.file, err)
	}
	if _, err := w.WriteAt(h.encode(), 0); err != nil {
		discard(files, h.file, w)
		return nil, fmt.Errorf("store: write %v: %w", h.file, err)
	}
	return w, nil
}

// discard closes and removes a temporary file. If that fails, the next snapshot or Open removes it.
func discard(files Files, f file, w File) {
	w.Close()
	f.temp = true
	_ = files.Remove(f.String())
}

// publish makes a temporary file durable, closes it, and gives it its final name. The file is
// closed first because Windows cannot rename an open file.
func publish(files Files, f file, w File) error {
	if err := cmp.Or(w.Sync(), w.Close()); err != nil {
		return fmt.Errorf("store: sync %v: %w", f, err)
	}
	return rename(files, f)
}

// publishOpen is like publish, but returns the file open for further writes. After an error, the
// file is closed.
func publishOpen(files Files, f file, w File) (File, error) {
	v, ok := files.(Volume)
	if !ok { // without Reopen, the file must stay open
		if err := w.Sync(); err != nil {
			w.Close()
			return nil, fmt.Errorf("store: sync %v: %w", f, err)
		}
		if err := rename(files, f); err != nil {
			w.Close()
			return nil, err
		}
		return w, nil
	}
	if err := publish(v, f, w); err != nil {
		return nil, err
	}
	w, err := v.Reopen(f.String())
	if err != nil {
		return nil, fmt.Errorf("store: open %v: %w", f, err)
	}
	return w, nil
}

// rename durably gives a temporary file its final name.
func rename(files Files, f file) error {
	from := f
	from.temp = true
	if err := files.Rename(from.String(), f.String()); err != nil {
		return fmt.Errorf("store: rename %v: %w", from, err)
	}
	return syncDir(files)
}

func syncDir(files Files) error {
	if err := files.Sync(); err != nil {
		return fmt.Errorf("store: sync directory: %w", err)
	}
	return nil
}
