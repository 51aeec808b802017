package blob

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/dirs"
)

// A store's directory has these files, where REF is the result of Ref.String:
//
//	REF.data      the content, followed by the hash list; it may have gaps
//	REF.complete  exists once all of REF.data has been verified and synced
//	RANDOM.put    the content of a Put in progress, or a new journal
//	RANDOM.id     identifies the directory, and holds its journal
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

// An osFile is a diskFile in the file system.
type osFile struct{ *os.File }

func openOSFile(name string) (diskFile, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	return osFile{f}, err
}

func (f osFile) Sync() error { return dirs.SyncFile(f.File) }

// A directory holds the copies of one node, and accounts for their size.
type directory struct {
	path     string
	id       string
	otherIDs []string // of directories whose files were copied into this one
	maxBytes int64
	log      *slog.Logger
	openFile func(name string) (diskFile, error) // creates the file if necessary

	mu     sync.Mutex
	used   int64 // bytes used by the copies and by Put calls in progress
	copies map[Ref]*entry
	uses   uint64 // the total number of calls of release
	closed bool   // another store may be using the files

	complete  int         // the last result of countComplete; guarded by mu
	isCounted atomic.Bool // cleared after each change that can affect condition.counts
}

// An entry is one copy, complete or not.
type entry struct {
	condition condition

	// Guarded by directory.mu.
	users   int
	senders int   // the users that only send the copy to other nodes
	file    *file // nil without users
	lastUse uint64
	usedAt  time.Time
}

// A listing describes a copy at one moment.
type listing struct {
	ref                 Ref
	complete            bool // and readable
	isSending           bool
	damaged, unreadable bool   // see condition
	lastUse             uint64 // changes whenever a user other than a sender releases the copy
	usedAt              time.Time
}

// openDirectory loads a directory. It cleans up after a crash, and ignores files that are not its own.
func openDirectory(path string, maxBytes int64, log *slog.Logger) (*directory, error) {
	d := &directory{path: path, maxBytes: maxBytes, log: log, copies: map[Ref]*entry{}}
	d.openFile = openOSFile
	if err := dirs.Make(path); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		d.load(f.Name())
	}
	if d.id == "" {
		d.id = rand.Text()
		if err := d.createEmpty(filepath.Join(path, d.id+idSuffix)); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// load handles one file that openDirectory has found. The disk may be read-only, so cleaning up is optional.
func (d *directory) load(name string) {
	suffix := filepath.Ext(name)
	base := strings.TrimSuffix(name, suffix)
	ref, err := ParseRef(base)
	isRef := err == nil && ref.String() == base
	isRandom := len(base) >= 26 && strings.Trim(base, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == "" // see rand.Text
	switch {
	case isRandom && suffix == idSuffix:
		if d.id != "" {
			d.otherIDs = append(d.otherIDs, d.id)
		}
		d.id = base
	case isRandom && suffix == putSuffix:
		_ = os.Remove(filepath.Join(d.path, name))
	case isRef && suffix == dataSuffix:
		d.add(ref)
	case isRef && suffix == completeSuffix:
		info, err := os.Stat(d.name(ref, dataSuffix))
		truncated := err == nil && info.Size() < ref.fileLen()
		if errors.Is(err, fs.ErrNotExist) || truncated {
			d.log.Warn("blob: a copy is missing or truncated", "blob", ref.String())
			_ = os.Remove(d.name(ref, completeSuffix))
			return
		}
		c := &d.add(ref).condition
		c.complete.Store(true)
		c.unreadable.Store(err != nil)
	}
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

// close stops a late release from deleting a file.
func (d *directory) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
}

// isUnused reports whether a copy has had no users other than senders since it was listed.
func (d *directory) isUnused(l listing) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.copies[l.ref]
	return e != nil && e.users == e.senders && e.lastUse == l.lastUse
}

// awaitRemoval is like removeUnused, but briefly waits for senders. A receiver can confirm its copy before
// the sender has closed the file.
func (d *directory) awaitRemoval(ctx context.Context, l listing) bool {
	for delay := time.Millisecond; delay < 50*time.Millisecond; delay *= 2 {
		if now, _ := d.lookup(l.ref); !now.isSending || !pause(ctx, delay) {
			break
		}
	}
	return d.removeUnused(l)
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
	if _, err := os.Stat(d.path); err != nil { // the files may return with their disk
		return false
	}
	for _, suffix := range []string{completeSuffix, dataSuffix} {
		if err := os.Remove(d.name(ref, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.log.Warn("blob: cannot delete a copy", "blob", ref.String(), "error", err)
			return false
		}
		d.copies[ref].condition.complete.Store(false)
		d.isCounted.Store(false)
	}
	delete(d.copies, ref)
	d.used -= ref.fileLen()
	return true
}

// list returns all copies, in no particular order.
func (d *directory) list() []listing {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make([]listing, 0, len(d.copies))
	for ref, e := range d.copies {
		all = append(all, e.describe(ref))
	}
	return all
}

// countComplete returns the number of complete, readable copies.
func (d *directory) countComplete() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	wasCounted := d.isCounted.Swap(true) // first, so that a change during the count clears it again
	if wasCounted {
		return d.complete
	}

	d.complete = 0
	for _, e := range d.copies {
		if e.condition.counts() {
			d.complete++
		}
	}
	return d.complete
}

// lookup returns the listing of one copy, if it exists.
func (d *directory) lookup(ref Ref) (listing, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.copies[ref]; e != nil {
		return e.describe(ref), true
	}
	return listing{}, false
}

func (e *entry) describe(ref Ref) listing {
	c := &e.condition
	return listing{
		ref: ref, complete: c.counts(), damaged: c.damaged.Load(), unreadable: c.unreadable.Load(),
		isSending: e.senders > 0, lastUse: e.lastUse, usedAt: e.usedAt,
	}
}

// has reports whether there is a complete copy.
func (d *directory) has(ref Ref) bool {
	l, _ := d.lookup(ref)
	return l.complete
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
	moved = d.copies[ref] == nil
	if moved {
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
