package blob

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/oserr"
)

// Sentinel errors. They are wrapped, so test for them with [errors.Is].
var (
	// ErrFull indicates that a blob does not fit on the disk or within Config.MaxBytes, even after the
	// store has deleted the copies that are not needed.
	ErrFull = errors.New("no room for the blob")

	// ErrTooFewCopies indicates that a blob is kept, but that fewer nodes than requested have stored it.
	ErrTooFewCopies = errors.New("too few copies")

	// ErrUnavailable indicates that no reachable node has supplied a blob, or one of its chunks.
	ErrUnavailable = errors.New("the blob is unavailable")

	// ErrLastCopy indicates that a handoff found no other store to take a pinned blob.
	ErrLastCopy = errors.New("no other store has taken the blob")
)

var (
	errMissing  = errors.New("no copy")
	errUnpinned = errors.New("the pin has changed")
	errLeaving  = fmt.Errorf("the store is leaving: %w", gossip.ErrClosed)
)

// failures lists the errors of requests to different nodes.
type failures []error

func (f *failures) add(node string, err error) { *f = append(*f, fmt.Errorf("%s: %w", node, err)) }

// Error returns the first few errors on one line.
func (f failures) Error() string {
	if len(f) == 0 {
		return "no other store is live"
	}
	return parts.Join(f...).Error()
}

func (f failures) Unwrap() []error { return f }

// A diagnosis records why a download has not delivered a part yet. Each waiting caller reads it
// when its own context ends. It is safe for concurrent use.
type diagnosis struct {
	mu            sync.Mutex
	causes        map[string]error // the latest for each store
	isUnavailable bool             // whether the error wraps ErrUnavailable
	isMakingRoom  bool             // the part has arrived, but does not fit yet
}

var (
	errAsking  = errors.New("the store has not answered yet")
	errSending = errors.New("the store has not finished sending")
)

// reset forgets a part that has arrived.
func (d *diagnosis) reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.causes)
	d.isUnavailable = false
}

// setUnavailable makes the error wrap ErrUnavailable, even if no store fails.
func (d *diagnosis) setUnavailable() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isUnavailable = true
}

// setMakingRoom sets whether the error wraps ErrFull.
func (d *diagnosis) setMakingRoom(is bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isMakingRoom = is
}

// note records the state of the request to a store. Its last failure stays while it is asked again.
func (d *diagnosis) note(node string, cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.causes == nil {
		d.causes = map[string]error{}
	}
	isAsking := errors.Is(cause, errAsking)
	if !isAsking || d.causes[node] == nil {
		d.causes[node] = cause
	}
	if !isAsking && !errors.Is(cause, errSending) {
		d.isUnavailable = true
	}
}

// endRound records that none of the stores has supplied the part, and forgets all other stores.
func (d *diagnosis) endRound(stores members) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.causes, func(node string, _ error) bool { return !stores.has(member{name: node}) })
	d.isUnavailable = true
}

// explain returns the error for a caller whose context has ended with the given cause.
func (d *diagnosis) explain(cause error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isMakingRoom {
		return fmt.Errorf("%w; making room: %w", ErrFull, cause)
	}
	if !d.isUnavailable {
		return cause
	}

	var sending, failed failures
	for _, node := range slices.Sorted(maps.Keys(d.causes)) {
		if err := d.causes[node]; errors.Is(err, errSending) {
			sending.add(node, err)
		} else {
			failed.add(node, err)
		}
	}
	all := slices.Concat(sending, failed) // only the first few are printed
	return fmt.Errorf("%w (%s): %w", ErrUnavailable, all.Error(), cause)
}

// An accessError means that this node cannot open or write a copy, for a reason other than a lack of room.
type accessError struct{ error }

func (e accessError) Unwrap() error { return e.error }

// failedAccess is like diskError, but returns any other error as an accessError.
func failedAccess(err error) error {
	err = diskError(err)
	if err == nil || errors.Is(err, ErrFull) {
		return err
	}
	return accessError{err}
}

func isFailedAccess(err error) bool { return errors.As(err, new(accessError)) }

// diskError wraps err in ErrFull if it reports a full disk or an exceeded disk quota.
func diskError(err error) error {
	if oserr.DiskFull.Match(err) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}
