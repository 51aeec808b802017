package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	startTimeout    = 10 * time.Second // for one attempt to join
	shutdownTimeout = 3 * time.Second  // for requests in flight, and again for the handoff
	writeTimeout    = 2 * time.Second  // for a write that is throttled

	maxPathLen = 1024   // bytes
	maxPages   = 10_000 // approximate; a visit to any path adds a page, which takes memory on every server
)

// server is a gossip node with an HTTP server in front of it.
type server struct {
	node     *gossip.Node
	hits     model.Counter
	listener net.Listener
	http     *http.Server
}

// httpConfig holds the values of -http and -allow-host.
type httpConfig struct {
	addr  string
	hosts []string
}

func start(ctx context.Context, cfg gossip.Config, front httpConfig) (*server, error) {
	listener, err := net.Listen("tcp", front.addr)
	if err != nil {
		return nil, fmt.Errorf("http: %w", err)
	}
	joining, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	s := &server{listener: listener}
	if s.node, err = gossip.Start(joining, cfg); err != nil {
		listener.Close()
		return nil, err
	}
	err = s.node.Attach("hits", &s.hits)
	if err == nil && cfg.Dir != "" {
		err = s.node.Synced(ctx) // an earlier visit would begin a new total, instead of continuing the stored one
	}
	if err != nil {
		listener.Close()
		return nil, cmp.Or(err, s.node.Close())
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.list)
	mux.HandleFunc("GET /{page...}", s.visit)
	mux.HandleFunc("DELETE /{page...}", s.reset)
	mux.HandleFunc("GET /favicon.ico", http.NotFound) // browsers request it automatically

	// Requests are small and never forwarded, so the limits can be tighter than usual.
	s.http = web.NewServer(mux, front.hosts...)
	s.http.Handler = noStore(s.http.Handler)
	s.http.ReadHeaderTimeout = 5 * time.Second
	s.http.ReadTimeout = 10 * time.Second
	s.http.WriteTimeout = 10 * time.Second
	s.http.IdleTimeout = 10 * time.Second
	s.http.MaxHeaderBytes = 16 << 10
	return s, nil
}

// noStore keeps responses out of caches, which would show old totals and hide visits.
func noStore(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

// serve serves requests until ctx is done or the server fails. It lets requests in flight finish
// before it leaves the cluster, so that the handoff includes their visits.
func (s *server) serve(ctx context.Context) error {
	failed := make(chan error, 1)
	go func() { failed <- s.http.Serve(s.listener) }()
	select {
	case err := <-failed:
		return errors.Join(fmt.Errorf("http: %w", err), s.leave())
	case <-s.node.Done(): // the node stopped itself, for example because its name is taken
		return cmp.Or(s.node.Err(), s.http.Close(), <-failed)
	case <-ctx.Done():
	}
	shutdown, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	err := s.http.Shutdown(shutdown)
	if err != nil {
		_ = s.http.Close() // the error of Shutdown is reported instead
	}
	if served := <-failed; !errors.Is(served, http.ErrServerClosed) {
		err = cmp.Or(err, served)
	}
	return errors.Join(err, s.leave())
}

// leave hands off the visits that only this server has, and closes the node.
func (s *server) leave() error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	return s.node.Leave(ctx)
}

// visit counts a visit and responds with the page's total.
func (s *server) visit(w http.ResponseWriter, r *http.Request) {
	page := r.URL.Path
	switch {
	case len(page) > maxPathLen:
		http.Error(w, fmt.Sprintf("the path is %d bytes long, want at most %d", len(page), maxPathLen), http.StatusRequestURITooLong)
		return
	case s.hits.Value(page) == 0 && s.hits.Len() >= maxPages:
		http.Error(w, fmt.Sprintf("cannot add a page: the limit of %d pages has been reached", maxPages), http.StatusInsufficientStorage)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), writeTimeout)
	defer cancel()
	// Unlike a later call of Value, the result of AddIf excludes the visits that follow this one.
	visits, err := s.hits.AddIf(ctx, page, 1, 0, nil)
	if s.checkWrite(w, err) {
		fmt.Fprintf(w, "%s: %d visits\n", escape(page), visits)
	}
}

// reset sets a page's count to 0.
func (s *server) reset(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), writeTimeout)
	defer cancel()
	if s.checkWrite(w, s.hits.Reset(ctx, r.URL.Path)) {
		w.WriteHeader(http.StatusNoContent)
	}
}

// list responds with the count of every page, and the total.
func (s *server) list(w http.ResponseWriter, _ *http.Request) {
	var total int64
	for page, n := range s.hits.All() {
		fmt.Fprintf(w, "%d %s\n", n, escape(page))
		total += n
	}
	fmt.Fprintf(w, "%d in total, servers: %d\n", total, s.node.Status().Peers+1)
}

// checkWrite reports whether a write succeeded. If not, it responds with the error.
func (s *server) checkWrite(w http.ResponseWriter, err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, model.ErrOverflow):
		http.Error(w, err.Error(), http.StatusConflict)
	default: // the node is closing, or gossip cannot keep up
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
	return false
}

// escape percent-encodes a path, so that it prints as one line.
func escape(page string) string { return (&url.URL{Path: page}).EscapedPath() }
