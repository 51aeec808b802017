package cli

import (
	"bufio"
	"context"
	"errors"
	"io"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// backupMagic begins every backup, and every other file of a store.
const backupMagic = "scuttle"

// importSource recognizes the format of an import's input, and divides it into batches.
type importSource struct {
	in     io.Reader
	prefix string

	bytes atomic.Int64 // read so far
	total atomic.Int64 // keys to write; 0 unless the input is a backup that has been loaded

	// These are valid once send has returned.
	skipped int64 // entries outside prefix
	flagged int   // see keyio.Reader.Flagged

	plainValues, firstPlainLine int // see keyio.Reader.PlainValues
}

// Read reads the input, and counts its bytes.
func (s *importSource) Read(p []byte) (int, error) {
	n, err := s.in.Read(p)
	s.bytes.Add(int64(n))
	return n, err
}

// send reads the input and sends its entries in batches. It stops at the first error and returns it.
func (s *importSource) send(ctx context.Context, batches chan<- []keyio.Entry) error {
	in := bufio.NewReaderSize(s, 64<<10)
	head, err := in.Peek(len(backupMagic))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case len(head) == 0:
		return nil
	case strings.HasPrefix(backupMagic, string(head)):
		return s.sendBackup(ctx, in, batches)
	}
	text := keyio.NewReader(in)
	err = s.sendEntries(ctx, text.All(), batches)
	s.flagged = text.Flagged
	s.plainValues, s.firstPlainLine = text.PlainValues()
	return err
}

// sendBackup loads the whole backup first, because a later record may replace or delete any key.
func (s *importSource) sendBackup(ctx context.Context, in io.Reader, batches chan<- []keyio.Entry) error {
	backup, err := gossip.OpenBackup(ctx, in)
	if err != nil {
		return err
	}
	defer func() { _ = backup.Close() }() // nothing was written to it
	keys := new(model.Map[[]byte])
	if err := backup.Attach(api.Space, keys); err != nil {
		return err
	}
	var total int64
	for range keys.Keys(s.prefix) {
		total++
	}
	s.total.Store(total)
	return s.sendEntries(ctx, func(yield func(keyio.Entry, error) bool) {
		for key := range keys.Keys("") {
			value, expires, ok := keys.GetWithExpiry(key)
			if ok && !yield(keyio.Entry{Key: key, Value: value, Expires: expires}, nil) {
				return
			}
		}
	}, batches)
}

func (s *importSource) sendEntries(ctx context.Context, entries iter.Seq2[keyio.Entry, error], batches chan<- []keyio.Entry) error {
	var batch []keyio.Entry
	size := 0
	flush := func() error {
		if len(batch) > 0 {
			select {
			case batches <- batch:
				batch, size = make([]keyio.Entry, 0, len(batch)), 0
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	}
	for e, err := range entries {
		if err != nil {
			return errors.Join(flush(), err)
		}
		if !strings.HasPrefix(e.Key, s.prefix) {
			s.skipped++
			continue
		}
		n := e.Size()
		if len(batch) == api.MaxBatch || size+n > keyio.BatchBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		batch, size = append(batch, e), size+n
	}
	return flush()
}

// readAheadBytes is the size of keys and values at which an import stops reading ahead. With one
// more batch, and in base64, they still fit in one request.
const readAheadBytes = api.MaxBatchBytes*3/4 - api.MaxValue - keyio.BatchBytes

// readAhead forwards batches, and joins those that arrive while the receiver is busy. It closes out
// once in is closed and all entries are delivered, or ctx is done.
func readAhead(ctx context.Context, in <-chan []keyio.Entry, out chan<- []keyio.Entry) {
	defer close(out)
	var pending []keyio.Entry
	size := 0
	for in != nil || len(pending) > 0 {
		receive, send := in, out
		if size >= readAheadBytes || len(pending)+api.MaxBatch > api.MaxPartial {
			receive = nil
		}
		if len(pending) == 0 {
			send = nil
		}
		select {
		case batch, ok := <-receive:
			if !ok {
				in = nil
			}
			pending = append(pending, batch...)
			for _, e := range batch {
				size += e.Size()
			}
		case send <- pending:
			pending = nil
			size = 0
		case <-ctx.Done():
			return
		}
	}
}
