package blob

import (
	"os"
	"time"
)

// This file opens and releases the copies of a directory.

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
		if err != nil && e != nil {
			disk, err = openReadOnly(d.name(ref, dataSuffix), err)
		}
		if e != nil {
			d.setAccess(ref, err)
		}
		if err != nil {
			return nil, failedAccess(err)
		}
		isNew := e == nil
		e = d.add(ref)
		e.file = newFile(d, ref, disk, &e.condition, isNew)
	}
	e.users++
	return e.file, nil
}

// A readOnlyFile is a copy that could not be opened for writing.
type readOnlyFile struct {
	osFile
	cause error
}

func openReadOnly(name string, cause error) (diskFile, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, cause
	}
	return readOnlyFile{osFile{f}, cause}, nil
}

func (f readOnlyFile) WriteAt([]byte, int64) (int, error) { return 0, f.cause }

// setAccess records whether the file of a copy can be opened. The caller holds d.mu.
func (d *directory) setAccess(ref Ref, err error) {
	e := d.copies[ref]
	if e == nil {
		return
	}
	wasUnreadable := e.condition.unreadable.Swap(err != nil)
	if wasUnreadable != (err != nil) {
		d.isCounted.Store(false)
	}
	if err != nil && !wasUnreadable {
		d.log.Warn("blob: a copy cannot be read, and no longer counts as complete", "blob", ref.String(), "error", err)
	}
}

// checkExists returns an error if the file of a copy has vanished, even if it is still open. The copy then
// stops counting.
func (d *directory) checkExists(ref Ref) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, err := os.Stat(d.name(ref, dataSuffix))
	if err != nil {
		d.setAccess(ref, err)
	}
	return err
}

// openToSend is like open for a user that only sends the copy to another node. The caller must call done.
func (d *directory) openToSend(ref Ref) (f *file, done func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.copies[ref]
	if e == nil {
		return nil, nil, errMissing
	}
	if f, err = d.acquire(ref); err != nil {
		return nil, nil, err
	}
	e.senders++
	return f, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		e.senders--
		d.removeUser(e, f)
	}, nil
}

// release undoes open, create, or adopt.
func (d *directory) release(f *file) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.copies[f.ref]
	d.uses++
	e.lastUse = d.uses
	d.removeUser(e, f)
}

// removeUser undoes acquire. It removes a new copy that could not be written. The caller holds d.mu.
func (d *directory) removeUser(e *entry, f *file) {
	e.usedAt = time.Now()
	e.users--
	if e.users > 0 {
		return
	}
	e.file = nil
	_ = f.disk.Close() // a complete copy has been synced, and any other is verified before it is used
	if f.isNew && f.writeFailed.Load() && !e.condition.complete.Load() && !d.closed {
		d.erase(f.ref)
	}
}
