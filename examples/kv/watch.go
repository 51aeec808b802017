package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// streamWriteTimeout is how long a client may leave what is sent to it unread before its
// connection is cut off.
const streamWriteTimeout = 30 * time.Second

// reconnectDelay is after how long a browser tries again when it has lost the connection.
const reconnectDelay = 2 * time.Second

// watch answers with server-sent events, first the state, then what changes:
//
//	id: 6JMFZMQHLPBW4XHBNDTMXLYUVO-17
//	event: set                       or delete, without value; without node and time
//	                                 when the value has expired
//	data: {"key":"k","value":"base64","node":"a","time":"2026-01-02T15:04:05.678Z"}
//
// With state-end in the query an event of that name, with the data {}, follows the state,
// also when that is empty. Such a stream has only comments until the daemon has caught up.
//
// A client that falls behind is shown only the latest value of each key. One that
// comes back within two minutes, with the last id that it got in Last-Event-ID, goes
// on after that event. If the id says nothing to this daemon (any more), the first
// event is reset, with the data {}: the client must forget what it knows, and the
// state follows. A comment every 15 seconds, or what -heartbeat says, shows that the
// daemon lives. The last 128 streams whose clients have gone wait for them. When there are
// too many watches, or the daemon is ending, it is 503, or a stream that ends at once for
// who asks for text/event-stream: see refuse.
func (a *handler) watch(w http.ResponseWriter, r *http.Request) {
	query, err := parseQuery(r, "prefix")
	if err != nil {
		fail(w, http.StatusBadRequest, err.Error())
		return
	}
	config := model.WatchConfig{Prefix: query.Get("prefix"), State: true, StateEnd: query.Has("state-end")}
	ctx, cancel := context.WithCancel(r.Context()) // also when the client has come back on another connection
	defer cancel()
	defer context.AfterFunc(a.shutdown, cancel)()
	if a.shutdown.Err() != nil {
		writeRefusal(w, r, watchRetry, "the daemon is shutting down")
		return
	}
	if r.Method == http.MethodHead {
		writeStreamHeader(w)
		return
	}
	id := r.Header.Get("Last-Event-ID")
	cur := a.streams.resume(id, config, cancel)
	resumed := cur != nil
	if !resumed {
		if cur, err = a.streams.create(config, cancel); err != nil {
			writeRefusal(w, r, watchRetry, err.Error())
			return
		}
	}
	defer a.streams.release(cur)
	writeStreamHeader(w)
	out := newStreamWriter(ctx, w)
	defer out.close()
	preamble := fmt.Sprintf("retry: %d\n", reconnectDelay.Milliseconds()) // in the place of refuse's
	if id != "" && !resumed {
		preamble += "event: reset\ndata: {}\n\n"
	} else {
		preamble += ":\n\n"
	}
	if out.write(preamble) == nil {
		a.sendEvents(ctx, out, cur)
	}
}

// sendEvents writes the events of a stream until it ends, ctx is done or the client
// does not take them.
func (a *handler) sendEvents(ctx context.Context, out *streamWriter, cur *cursor) {
	heartbeat := time.NewTicker(a.heartbeat)
	defer heartbeat.Stop()
	var text []string
	for {
		var more bool
		text, more = cur.next(text[:0])
		if len(text) > 0 && out.write(text...) != nil || !more {
			return
		}
		select {
		case <-cur.hasEvents:
		case <-heartbeat.C:
			if out.write(":\n\n") != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

func writeStreamHeader(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // for proxies that would wait for more
	w.WriteHeader(http.StatusOK)
}

// streamWriter writes to a client that may be slow. The server's timeouts are for
// requests that end.
type streamWriter struct {
	ctx         context.Context
	w           http.ResponseWriter
	rc          *http.ResponseController
	stop        func() bool
	interrupted chan struct{} // closed once the end of ctx has cut off a write
}

func newStreamWriter(ctx context.Context, w http.ResponseWriter) *streamWriter {
	s := &streamWriter{ctx: ctx, w: w, rc: http.NewResponseController(w), interrupted: make(chan struct{})}
	_ = s.rc.SetReadDeadline(time.Time{}) // a writer without deadlines does not time out either
	s.stop = context.AfterFunc(ctx, func() {
		defer close(s.interrupted)
		_ = s.rc.SetWriteDeadline(time.Now().Add(shutdownTimeout / 4))
	})
	return s
}

// write sends text at once. An error says that the stream is over.
func (s *streamWriter) write(text ...string) error {
	if err := s.rc.SetWriteDeadline(time.Now().Add(streamWriteTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	if err := s.ctx.Err(); err != nil { // the deadline may have undone the cut
		return err
	}
	for _, piece := range text {
		if _, err := io.WriteString(s.w, piece); err != nil {
			return err
		}
	}
	return s.rc.Flush()
}

// close waits until nothing uses the response any more.
func (s *streamWriter) close() {
	if !s.stop() {
		<-s.interrupted
	}
}
