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

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/progress"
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

// A listSource is a source that supplies only a verified hash list.
type listSource []byte

func (s listSource) hashList(context.Context) ([]byte, error) { return s, nil }

func (listSource) readChunk(context.Context, []byte, int, []byte) error { return errMissing }

const (
	// minRetry and maxRetry bound the backoff before a download asks all stores again.
	minRetry = 10 * time.Millisecond
	maxRetry = 2 * time.Second
	// hurriedRetry bounds it while new callers keep arriving.
	hurriedRetry = 100 * time.Millisecond

	// maxSkipped is the number of chunks that a download reads and discards rather than call again.
	maxSkipped = 4
)

// A download is a source that fetches from other stores. It reads from one holder for as long as that works,
// and then continues at the same chunk with the next. Only hurry, locate, hasCopy, asked, and
// diagnosis are safe for concurrent use.
type download struct {
	peers   *peers
	dir     *directory
	ref     Ref
	pins    *pinSet
	patient bool          // whether to retry until the context ends
	fetched *atomic.Int64 // counts the bytes of all chunks that arrive

	hurried   chan struct{}          // has an element if the next backoff should be short
	asked     atomic.Pointer[string] // the store that got the latest request for content, or nil
	diagnosis diagnosis

	holder   string         // the node to ask first
	located  members        // the result of locate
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

// hurry shortens the current or next backoff.
func (d *download) hurry() {
	select {
	case d.hurried <- struct{}{}:
	default:
	}
}

func (d *download) hashList(ctx context.Context) (list []byte, err error) {
	err = d.fromAnyHolder(ctx, func(node member) error {
		body, err := d.peers.start(ctx, node, request{Op: opList, Ref: d.ref})
		if err != nil {
			return err
		}
		defer body.close()
		d.diagnosis.note(node.name, errSending)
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
		d.diagnosis.note(d.holder, errSending)
		d.diagnosis.setUnavailable()
		err := d.receive(ctx, d.holder, list, i, buf)
		if err == nil {
			d.diagnosis.reset()
			return nil
		}
		if ctx.Err() != nil { // the holder has not failed
			return d.diagnosis.explain(context.Cause(ctx))
		}
		d.noteFailure(d.holder, err)
	}
	return d.fromAnyHolder(ctx, func(node member) (err error) {
		if d.stream, err = d.peers.start(ctx, node, request{Op: opRead, Ref: d.ref, Chunk: uint32(i)}); err != nil {
			return err
		}
		d.next = i
		d.diagnosis.note(node.name, errSending)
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
	_ = d.peers.ask(ctx, member{name: node}, request{Op: opCheck, Ref: d.ref, Chunk: uint32(i)})
	return fmt.Errorf("chunk %d is damaged", i)
}

// fromAnyHolder calls try with one store after another, until it succeeds.
func (d *download) fromAnyHolder(ctx context.Context, try func(node member) error) error {
	isFirstRequest := d.holder == "" && d.failures == 0
	if isFirstRequest && len(d.peers.members().filter(isOtherStore)) > 1 {
		d.located = d.locate(ctx, d.hasCopy)
	}

	for delay := minRetry; ctx.Err() == nil; delay = min(2*delay, maxRetry) {
		stores := d.candidates()
		found, failed := stores.place(ctx, 1, func(node member) error {
			d.asked.Store(&node.name)
			d.diagnosis.note(node.name, errAsking)
			if d.failures > 0 {
				d.diagnosis.setUnavailable()
			}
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
			d.diagnosis.reset()
			return nil
		}
		if ctx.Err() != nil {
			break
		}
		if !d.patient {
			return fmt.Errorf("%w (%s)", ErrUnavailable, failed.Error())
		}

		d.diagnosis.endRound(stores)
		d.backOff(ctx, delay)
	}
	return d.diagnosis.explain(context.Cause(ctx))
}

// backOff waits for delay, or until ctx ends. After hurry, it waits at most hurriedRetry in all.
func (d *download) backOff(ctx context.Context, delay time.Duration) {
	if !pause(ctx, min(delay, hurriedRetry)) || delay <= hurriedRetry {
		return
	}
	select {
	case <-time.After(delay - hurriedRetry):
	case <-d.hurried:
	case <-ctx.Done():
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
	d.diagnosis.note(node, err)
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
