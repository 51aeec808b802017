package blob

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/dirs"
)

// A store's directory has these files, where REF is the result of Ref.String:
//
//	REF.data      the content, followed by the hash list; it may have gaps
//	REF.complete  exists once all of REF.data has been verified and synced
//	RANDOM.put    the content of a Put in progress
//	RANDOM.id     identifies the directory; see pinSet.recoverLost
//
// Completeness is a separate file because Windows cannot rename a file that is being read.
const (
	dataSuffix     = ".data"
	completeSuffix = ".complete"
	putSuffix      = ".put"
	idSuffix       = ".id"
)

// A diskFile is an open file. Tests replace it to simulate a full disk.
type diskFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
}

// A directory holds the copies of one node, and accounts for their size.
type directory struct {
	path     string
	id       string
	maxBytes int64
	log      *slog.Logger
	openFile func(name string) (diskFile, error) // creates the file if necessary

	mu     sync.Mutex
	used   int64 // bytes used by the copies and by Put calls in progress
	copies map[Ref]*entry
	uses   uint64 // the total number of calls of release
	closed bool   // another store may be using the files
}

// An entry is one copy, complete or not.
type entry struct {
	condition condition

	// Guarded by directory.mu.
	users   int
	file    *file // nil without users
	lastUse uint64
	usedAt  time.Time
}

// A listing describes a copy at one moment.
type listing struct {
	ref      Ref
	complete bool
	inUse    bool
	lastUse  uint64 // changes whenever a user releases the copy
	usedAt   time.Time
}

// openDirectory loads a directory. It cleans up after a crash, and ignores files that are not its own.
func openDirectory(path string, maxBytes int64, log *slog.Logger) (*directory, error) {
	d := &directory{path: path, maxBytes: maxBytes, log: log, copies: map[Ref]*entry{}}
	d.openFile = func(name string) (diskFile, error) { return os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600) }
	if err := dirs.Make(path); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if err := d.load(f.Name()); err != nil {
			return nil, err
		}
	}
	if d.id == "" {
		d.id = rand.Text()
		if err := d.createEmpty(filepath.Join(path, d.id+idSuffix)); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// load handles one file that openDirectory has found.
func (d *directory) load(name string) error {
	suffix := filepath.Ext(name)
	base := strings.TrimSuffix(name, suffix)
	ref, err := ParseRef(base)
	isRef := err == nil && ref.String() == base
	isRandom := len(base) >= 26 && strings.Trim(base, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == "" // see rand.Text
	switch {
	case isRandom && suffix == idSuffix:
		d.id = base
	case isRandom && suffix == putSuffix:
		return os.Remove(filepath.Join(d.path, name))
	case isRef && suffix == dataSuffix:
		d.add(ref)
	case isRef && suffix == completeSuffix:
		info, err := os.Stat(d.name(ref, dataSuffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err != nil || info.Size() < ref.fileLen() {
			d.log.Warn("blob: a copy is missing or truncated", "blob", ref.String())
			return os.Remove(d.name(ref, completeSuffix))
		}
		d.add(ref).condition.complete.Store(true)
	}
	return nil
}

func (d *directory) name(ref Ref, suffix string) string {
	return filepath.Join(d.path, ref.String()+suffix)
}

// add returns the entry for ref, which it creates if necessary. The caller holds d.mu.
func (d *directory) add(ref Ref) *entry {
	if d.copies[ref] == nil {
		d.copies[ref] = &entry{usedAt: time.Now()}
		d.used += ref.fileLen()
	}
	return d.copies[ref]
}

// checkRoom returns ErrFull unless n more bytes are within the quota. The caller holds d.mu.
func (d *directory) checkRoom(n int64) error {
	if n > d.maxBytes-d.used {
		return fmt.Errorf("%w: it needs %d more bytes, and %d of the %d allowed are in use", ErrFull, n, d.used, d.maxBytes)
	}
	return nil
}

// open opens an existing copy, or returns errMissing. The caller must release it.
func (d *directory) open(ref Ref) (*file, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copies[ref] == nil {
		return nil, errMissing
	}
	return d.acquire(ref)
}

// create is like open, but starts an empty copy if there is none.
func (d *directory) create(ref Ref) (*file, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copies[ref] == nil {
		if err := d.checkRoom(ref.fileLen()); err != nil {
			return nil, err
		}
	}
	return d.acquire(ref)
}

// acquire adds a user to a copy, which it creates if necessary. The caller holds d.mu.
func (d *directory) acquire(ref Ref) (*file, error) {
	e := d.copies[ref]
	if e == nil || e.file == nil {
		disk, err := d.openFile(d.name(ref, dataSuffix))
		if err != nil {
			return nil, diskError(err)
		}
		isNew := e == nil
		e = d.add(ref)
		e.file = newFile(d, ref, disk, &e.condition, isNew)
	}
	e.users++
	return e.file, nil
}

// release undoes open, create, or adopt. It removes a new copy that could not be written.
func (d *directory) release(f *file) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.copies[f.ref]
	d.uses++
	e.lastUse, e.usedAt = d.uses, time.Now()
	if e.users--; e.users > 0 {
		return
	}
	e.file = nil
	_ = f.disk.Close() // a complete copy has been synced, and any other is verified before it is used
	if f.isNew && f.writeFailed.Load() && !e.condition.complete.Load() && !d.closed {
		d.erase(f.ref)
	}
}

// close stops a late release from deleting a file.
func (d *directory) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
}

// removeUnused deletes a copy, unless it has been used since it was listed. It reports whether it did.
func (d *directory) removeUnused(l listing) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.copies[l.ref]
	return e != nil && e.users == 0 && e.lastUse == l.lastUse && d.erase(l.ref)
}

// erase deletes a copy that has no users, and reports whether it did. The caller holds d.mu.
func (d *directory) erase(ref Ref) bool {
	for _, suffix := range []string{completeSuffix, dataSuffix} {
		if err := os.Remove(d.name(ref, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.log.Warn("blob: cannot delete a copy", "blob", ref.String(), "error", err)
			return false
		}
		d.copies[ref].condition.complete.Store(false)
	}
	delete(d.copies, ref)
	d.used -= ref.fileLen()
	return true
}

// list returns all copies, starting with the one that was used least recently.
func (d *directory) list() []listing {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make([]listing, 0, len(d.copies))
	for ref, e := range d.copies {
		all = append(all, listing{ref: ref, complete: e.condition.complete.Load(), inUse: e.users > 0, lastUse: e.lastUse, usedAt: e.usedAt})
	}
	slices.SortFunc(all, func(a, b listing) int { return cmp.Compare(a.lastUse, b.lastUse) })
	return all
}

// has reports whether there is a complete copy.
func (d *directory) has(ref Ref) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.copies[ref] != nil && d.copies[ref].condition.complete.Load()
}

// isUnchanged reports whether a copy is complete, has a readable hash list, and has not been modified since
// it was completed. The check counts as a use.
func (d *directory) isUnchanged(ref Ref) bool {
	f, err := d.open(ref)
	if err != nil {
		return false
	}
	defer d.release(f)
	f.checkList()
	data, dataErr := os.Stat(d.name(ref, dataSuffix))
	marker, markerErr := os.Stat(d.name(ref, completeSuffix))
	return f.condition.complete.Load() && dataErr == nil && markerErr == nil && data.ModTime().Before(marker.ModTime())
}

// reserve counts n more bytes of a Put against the quota.
func (d *directory) reserve(n int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.checkRoom(n)
	if err == nil {
		d.used += n
	}
	return err
}

// unreserve undoes reserve.
func (d *directory) unreserve(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.used -= n
}

// bytes returns the size that counts against the quota.
func (d *directory) bytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.used
}

// adopt is like open, but if there is no copy, it first renames the closed temporary file of a Put to
// create one. The file's share of the quota then passes to the copy.
func (d *directory) adopt(ref Ref, name string) (f *file, moved bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if moved = d.copies[ref] == nil; moved {
		if err := os.Rename(name, d.name(ref, dataSuffix)); err != nil {
			return nil, false, diskError(err)
		}
		d.used -= ref.fileLen()
		d.add(ref)
	}
	f, err = d.acquire(ref)
	return f, moved, err
}

// createEmpty durably creates an empty file in the directory.
func (d *directory) createEmpty(name string) error {
	f, err := d.openFile(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), dirs.Sync(d.path))
}

// diskError wraps err in ErrFull if it reports a full disk or an exceeded disk quota.
func diskError(err error) error {
	const handleDiskFull, diskFull = 39, 112 // the error codes of Windows
	errno, _ := errors.AsType[syscall.Errno](err)
	if errno == syscall.ENOSPC || errno == syscall.EDQUOT || runtime.GOOS == "windows" && (errno == handleDiskFull || errno == diskFull) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}
