package original

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/streamio"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// SyncConfig configures a call to Sync. With the zero value, the two ends exchange their existing
// updates, and then Sync returns.
type SyncConfig struct {
	// Live continues after the initial exchange, sending new writes in both directions as they
	// happen. Sync then runs until ctx is done or the peer ends the stream.
	Live bool

	// WriteOnly sends updates and accepts none. It waits for the peer's header only if Header is
	// set. Without Header and Live, Sync never reads, so the stream can be any writer.
	WriteOnly bool

	// ReadOnly accepts updates but sends none. Use it to load a dump. Sync writes nothing to a
	// file, a bytes.Buffer, or another stream that holds a dump written by this package. It sends
	// a header and the SYNC marker to a peer, but ignores write errors. ReadOnly cannot be combined
	// with WriteOnly. If you wrap a file in another type, and JavaScript wrote the dump, open the file
	// read-only.
	ReadOnly bool

	// Metadata, if not nil, is encoded as JSON and sent in the "meta" field of the header.
	Metadata any

	// Header, if not nil, is called once, with the peer's first header. No update is accepted or
	// sent until it returns nil. If it returns an error, Sync stops and returns that error. Sync
	// also fails if the peer sends an update or the SYNC marker first, or ends without a header.
	//
	// This node's own header, which includes Metadata and the names of all sources, is sent
	// without waiting. Header is not called for a dump that is written to a regular file or a
	// bytes.Buffer.
	Header func(SyncHeader) error

	// InSync, if not nil, is called once, when the initial exchange is complete.
	InSync func()

	// Refused, if not nil, is called with the reason when this node refuses one of the peer's
	// updates. If it returns nil, Sync skips the update and continues. Otherwise Sync stops and
	// returns its error. If Refused is nil, a refused update ends Sync.
	Refused func(error) error
}

// Validate returns an error that describes the first invalid field, or nil.
func (c SyncConfig) Validate() error {
	if c.ReadOnly && c.WriteOnly {
		return errors.New("original: SyncConfig.ReadOnly: cannot be combined with WriteOnly; leave both unset to sync in both directions")
	}
	if _, err := json.Marshal(c.Metadata); err != nil {
		return fmt.Errorf("original: SyncConfig.Metadata: %w", err)
	}
	return nil
}

// SyncHeader is the first message that a peer sends.
type SyncHeader struct {
	// ID is the source name that the peer uses for its own updates.
	ID string
	// Clock maps each source to the timestamp of the latest update that the peer has from it, in
	// milliseconds since the Unix epoch.
	Clock map[string]float64
	// Metadata is the header's "meta" field, which the peer's application sets. It is nil if the
	// field is absent.
	Metadata json.RawMessage
}

// Sync replicates the document with one JavaScript peer over rw. Any number of calls can run
// concurrently, on any number of nodes, and a slow peer does not block the others.
//
// Sync sends no updates until the node has caught up with its cluster (see gossip.Node.Synced), so
// that it never presents a partial document as complete. It accepts updates while it waits.
//
// Sync returns nil when the initial exchange is complete or, with SyncConfig.Live, when the peer
// ends the stream. It leaves rw open. Without Live, it calls rw's CloseWrite method, if there is
// one, to tell the peer that nothing more follows.
//
// Sync returns an error if ctx is done, the stream fails, the peer sends invalid data, a callback
// returns an error, or this node cannot store an update. The error wraps [io.ErrUnexpectedEOF] if
// the peer stops early, and is [model.ErrDetached] if the model is not attached. Updates already
// received are kept, so another Sync resumes from there.
//
// On any error, Sync closes rw if it is an [io.Closer]. It returns when ctx is done even if rw is
// blocked, so one Read and one Write that closing did not interrupt may outlive the call.
func (d *document) Sync(ctx context.Context, rw io.ReadWriter, cfg SyncConfig) error {
	err := cfg.Validate()
	switch {
	case err != nil:
	case d.host == nil:
		err = model.ErrDetached
	case !cfg.ReadOnly && !cfg.WriteOnly && streamio.IsFile(rw):
		err = errors.New("original: the stream is a file, which can only hold a dump: set SyncConfig.ReadOnly or WriteOnly")
	default:
		return newSession(d, rw, cfg).run(ctx)
	}
	streamio.Close(rw)
	return err
}
