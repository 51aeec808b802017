package streamsync

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/streamio"
)

// DumpPrefix begins the names of the temporary nodes that serve dumps.
const DumpPrefix = core.ReservedPrefix + "dump "

// Read runs a read-only session if a node is at the other end of stream. Otherwise the stream
// should hold a dump, and Read passes it to loadDump.
func (r *Router) Read(ctx context.Context, stream io.ReadWriter, opts Options, loadDump func(io.Reader) error) error {
	start, isDump := make([]byte, len(preface)), false
	err := r.Guard(ctx, stream, func(stream io.ReadWriter) error {
		n, err := io.ReadFull(stream, start)
		start = start[:n]
		isDump = string(start) != preface
		if !isDump {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
		return loadDump(io.MultiReader(bytes.NewReader(start), stream))
	})
	if err != nil || isDump {
		return err
	}
	s := r.newSession(stream, opts)
	s.watched.r = io.MultiReader(bytes.NewReader(start), stream)
	return s.run(ctx)
}

// Import receives all updates of another node in this process, over a one-way session.
func (r *Router) Import(ctx context.Context, from *Router, inSync func()) error {
	here, there := net.Pipe()
	sent := make(chan error, 1)
	go func() { sent <- from.Sync(ctx, there, Options{}) }()
	err := r.Sync(ctx, here, Options{ReadOnly: true, InSync: inSync})
	_ = here.Close()
	return errors.Join(err, <-sent)
}

// Guard calls f with a view of the stream whose calls fail as soon as ctx ends or the node closes.
// If f fails, Guard closes the stream.
func (r *Router) Guard(ctx context.Context, stream io.ReadWriter, f func(io.ReadWriter) error) error {
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	go func() {
		select {
		case <-ctx.Done():
			stop(ctx.Err())
		case <-r.cfg.Core.Done():
			stop(r.cfg.Core.Err())
		case <-running.Done():
		}
	}()
	guarded := streamio.New(running, stream)
	err := f(guarded)
	if err == nil {
		return nil
	}
	guarded.Abort()
	if cause := cmp.Or(ctx.Err(), r.cfg.Core.Err()); cause != nil && !errors.Is(err, cause) {
		return cause // the stream's error is only a consequence
	}
	return err
}
