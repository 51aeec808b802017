package blob

import (
	"errors"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/oserr"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/parts"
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
