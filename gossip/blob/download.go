package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/progress"
)

// A source supplies the verified parts of one blob that a copy lacks.
type source interface {
	hashList(ctx context.Context) ([]byte, error)
	// readChunk reads chunk i into buf, which has its length.
	readChunk(ctx context.Context, list []byte, i int, buf []byte) error
}

// noSource is a source that supplies nothing. It is used to verify a copy without fetching.
type noSource struct{}

func (noSource) hashList(context.Context) ([]byte, error) { return nil, errMissing }

func (noSource) readChunk(context.Context, []byte, int, []byte) error { return errMissing }

const (
	// minRetry and maxRetry bound the backoff before a download asks all stores again.
	minRetry = 10 * time.Millisecond
	maxRetry = 2 * time.Second

	// maxSkipped is the number of chunks that a download reads and discards rather than call again.
	maxSkipped = 4
)

// A download is a source that fetches from other stores. It reads from one holder for as long as that works,
// and then continues at the same chunk with the next. It is not safe for concurrent use.
type download struct {
	peers   *peers
	dir     *directory
	ref     Ref
	copies  int           // the number of holders to expect
	patient bool          // whether to retry until the context ends
	fetched *atomic.Int64 // counts the bytes of all chunks that arrive

	holder   string         // the node to ask first
	located  members        // the result of peers.locate
	failures int            // how many requests have failed
	failedAt map[string]int // the value of failures after the last failure of each node
	stream   *call          // the open response of holder, if any
	next     int            // the chunk that stream delivers next
}

func (d *download) close() {
	if d.stream != nil {
		d.stream.close()
		d.stream = nil
	}
}

func (d *download) hashList(ctx context.Context) (list []byte, err error) {
	err = d.fromAnyHolder(ctx, func(node member) error {
		body, err := d.peers.start(ctx, node, request{header: header{Op: opList, Ref: d.ref}})
		if err != nil {
			return err
		}
		defer body.close()
		list = make([]byte, d.ref.listLen())
		_, err = io.ReadFull(body, list)
		if err == nil && refOf(list, d.ref.Size) != d.ref {
			return errors.New("the hash list is damaged")
		}
		return err
	})
	return list, err
}

func (d *download) readChunk(ctx context.Context, list []byte, i int, buf []byte) error {
	if i < d.next || i > d.next+maxSkipped {
		d.close()
	}
	if d.stream != nil {
		err := d.receive(ctx, d.holder, list, i, buf)
		if err == nil {
			return nil
		}
		d.noteFailure(d.holder, err)
	}
	return d.fromAnyHolder(ctx, func(node member) (err error) {
		if d.stream, err = d.peers.start(ctx, node, request{header: header{Op: opRead, Ref: d.ref, Chunk: uint32(i)}}); err != nil {
			return err
		}
		d.next = i
		return d.receive(ctx, node.name, list, i, buf)
	})
}

// receive reads chunk i from the stream, which it closes if that fails.
func (d *download) receive(ctx context.Context, node string, list []byte, i int, buf []byte) error {
	skipped, err := io.CopyN(io.Discard, d.stream, offsetOf(i-d.next))
	n := 0
	if err == nil {
		n, err = io.ReadFull(d.stream, buf)
	}
	d.fetched.Add(skipped + int64(n))
	d.next = i + 1
	if err == nil && matches(list, i, buf) {
		return nil
	}
	d.close()
	if err != nil {
		return fmt.Errorf("reading chunk %d: %w", i, err)
	}
	// A holder does not verify the chunks of a complete copy as it sends them. Report the damage, so that
	// the copy stops counting as complete.
	_ = d.peers.ask(ctx, member{name: node}, request{header: header{Op: opCheck, Ref: d.ref, Chunk: uint32(i)}})
	return fmt.Errorf("chunk %d is damaged", i)
}

// fromAnyHolder calls try with one store after another, until it succeeds.
func (d *download) fromAnyHolder(ctx context.Context, try func(node member) error) error {
	var reported failures // of the last round, or of the first one so far
	if d.holder == "" && d.failures == 0 {
		d.located = d.peers.locate(ctx, d.ref, d.copies)
	}
	for delay := minRetry; ctx.Err() == nil; delay = min(2*delay, maxRetry) {
		found, failed := d.candidates().place(ctx, 1, func(node member) error {
			err := try(node)
			refused := errors.As(err, new(remoteError))
			if refused && !d.patient { // there is only one round, and it has advanced
				progress.Note(ctx)
			}
			if err != nil && ctx.Err() == nil {
				d.noteFailure(node.name, err)
			}
			return err
		})
		if len(found) > 0 {
			d.holder = found[0].name
			return nil
		}
		if ctx.Err() == nil || reported == nil {
			reported = failed
		}
		if !d.patient {
			break
		}
		pause(ctx, delay)
	}
	switch {
	case ctx.Err() == nil:
		return fmt.Errorf("%w (%s)", ErrUnavailable, reported.Error())
	case d.failures == 0 && len(d.candidates()) > 0: // no store has failed yet
		return context.Cause(ctx)
	default:
		return fmt.Errorf("%w (%s): %w", ErrUnavailable, reported.Error(), context.Cause(ctx))
	}
}

// candidates returns the stores in the order in which to ask them. The current holder comes first, and
// the stores that are stuck or have failed most recently come last.
func (d *download) candidates() members {
	// A local Put may have stored the blob while the download waited.
	mayHold := func(m member) bool { return isOtherStore(m) || (m.self && d.dir.has(d.ref)) }
	stores := d.located.then(d.peers.members().filter(mayHold).rank(d.ref))
	stores = stores.filter(func(m member) bool { return !d.peers.dialer.isStuck(m.name) }).then(stores)
	slices.SortStableFunc(stores, func(a, b member) int { return cmp.Compare(d.failedAt[a.name], d.failedAt[b.name]) })
	if d.holder == "" {
		return stores
	}
	return members{{name: d.holder}}.then(stores)
}

func (d *download) noteFailure(node string, err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		d.peers.dialer.setStuck(node, true)
	}
	d.failures++
	d.holder, d.failedAt[node] = "", d.failures
}

// pause waits for d, and returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
