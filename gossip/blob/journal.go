package blob

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/dirs"
)

// journalHeader is the first line of a journal. Each other line is a record in JSON, which replaces the
// earlier ones for its blob. Release 0.4 leaves the file empty, and ignores its content.
const journalHeader = "pins 1\n"

// closedLine follows the header if the store was closed. The journal then has a line for every complete copy,
// so any other copy was added later, by release 0.4 or from a backup.
const closedLine = "closed\n"

// A record says why a copy is kept. A copy without one is a cache, or has been unpinned.
type record struct {
	Ref       Ref
	Pinned    writeID         `json:",omitempty"` // a write that pinned the blob; if it is empty, the record is removed
	Recovered writeID         `json:",omitempty"` // the write of the pin that replaced it, if it was lost
	Time      clock.Timestamp `json:",omitempty"` // the timestamp of Pinned, or 0 if it is unknown

	inDoubt bool // the record is from an earlier run, and this node is not known to have either write
}

// A journal stores the records of a directory in its ID file. It is safe for concurrent use.
type journal struct {
	dir *directory

	mu      sync.Mutex
	records map[Ref]record
	lines   int  // in the file
	stale   bool // the file must be rewritten
}

// openJournal loads a journal. Each complete copy for which it cannot account gets a record that refers to
// the directory's marker; see markerID.
func openJournal(dir *directory) *journal {
	j := &journal{dir: dir, records: map[Ref]record{}}
	content, _ := os.ReadFile(j.path()) // without the content, all copies are in doubt
	content, ok := bytes.CutPrefix(content, []byte(journalHeader))
	content, closed := bytes.CutPrefix(content, []byte(closedLine))
	ok = ok && dir.otherIDs == nil
	listed := map[Ref]bool{}
	for line := range bytes.Lines(content) {
		r := record{inDoubt: true}
		j.lines++
		if err := json.Unmarshal(line, &r); err == nil {
			j.apply(r)
			listed[r.Ref] = true
		} else {
			j.stale = true
			ok = ok && !bytes.HasSuffix(line, []byte("\n")) // a crash can only cut the last line short
		}
	}
	for _, l := range dir.list() {
		_, known := j.records[l.ref]
		recordMayBeLost := !ok && !known
		addedAfterClose := closed && !listed[l.ref]
		if l.complete && (recordMayBeLost || addedAfterClose) {
			j.apply(record{Ref: l.ref, Pinned: markerID(dir), inDoubt: true})
		}
	}
	endsMidLine := len(content) > 0 && content[len(content)-1] != '\n'
	// Records can be appended only to an intact file. After a partial line, the next record would be unreadable,
	// and closedLine would go on claiming that the file lists every copy.
	j.stale = j.stale || !ok || closed || endsMidLine
	return j
}

func (j *journal) path() string { return filepath.Join(j.dir.path, j.dir.id+idSuffix) }

func (j *journal) apply(r record) {
	j.records[r.Ref] = r
	if r.Pinned == "" {
		delete(j.records, r.Ref)
	}
}

// get returns the record of a copy, which is zero if there is none.
func (j *journal) get(ref Ref) record {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.records[ref]
}

func (j *journal) all() map[Ref]record {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.records)
}

// update durably stores records. If before is not nil, it skips those that have changed since that snapshot.
// After an error, the records apply anyway, and the next call stores them.
func (j *journal) update(records []record, before map[Ref]record) (err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var changed []record
	for _, r := range records {
		old := j.records[r.Ref]
		if before != nil && old != before[r.Ref] {
			continue
		}
		j.apply(r)
		if r.Pinned != old.Pinned || r.Recovered != old.Recovered {
			changed = append(changed, r)
		}
	}
	j.lines += len(changed)
	tooLong := j.lines > 2*len(j.records)+1000
	mustRewrite := j.stale || tooLong
	if !mustRewrite && changed != nil {
		appendErr := writeRecords(j.path(), os.O_APPEND, "", changed)
		mustRewrite = appendErr != nil // the file may now end in a partial line
	}
	if mustRewrite {
		err = j.rewrite(journalHeader, slices.Collect(maps.Values(j.records)))
	}
	j.stale = err != nil
	return diskError(err)
}

// close records which copies exist.
func (j *journal) close() {
	j.mu.Lock()
	defer j.mu.Unlock()
	var records []record
	for _, l := range j.dir.list() {
		records = append(records, cmp.Or(j.records[l.ref], record{Ref: l.ref}))
	}
	_ = j.rewrite(journalHeader+closedLine, records) // otherwise the next Open finds the journal as after a crash
}

// rewrite replaces the file. The caller holds j.mu.
func (j *journal) rewrite(header string, records []record) error {
	temp := filepath.Join(j.dir.path, rand.Text()+putSuffix)
	err := writeRecords(temp, os.O_CREATE, header, records)
	if err == nil {
		err = os.Rename(temp, j.path())
	}
	if err != nil {
		_ = os.Remove(temp) // if this fails, the next Open removes the file
		return err
	}
	j.lines = len(j.records)
	for _, id := range j.dir.otherIDs { // this journal now covers their copies
		_ = os.Remove(filepath.Join(j.dir.path, id+idSuffix))
	}
	return dirs.Sync(j.dir.path)
}

func writeRecords(path string, flag int, header string, records []record) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flag, 0o600)
	if err != nil {
		return err
	}
	b := bytes.NewBufferString(header)
	for _, r := range records {
		_ = json.NewEncoder(b).Encode(r) // encoding these types cannot fail
	}
	_, err = f.Write(b.Bytes())
	return errors.Join(err, f.Sync(), f.Close())
}
