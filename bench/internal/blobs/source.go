package blobs

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

const timeout = 2 * time.Minute // for each wait for the other node

// A node is a cluster member. It has a blob store between calls of openStore and removeStore.
type node struct {
	*gossip.Node
	name, dir string
	store     *blob.Store
}

func (n *node) openStore(ctx context.Context) (err error) {
	n.store, err = blob.Open(ctx, n.Node, blob.Config{Dir: n.dir})
	return err
}

func (n *node) removeStore() error {
	store := n.store
	if store == nil {
		return nil
	}
	n.store = nil
	return errors.Join(store.Close(), os.RemoveAll(n.dir))
}

func (n *node) close() error {
	if n.Node == nil {
		return nil
	}
	return errors.Join(n.removeStore(), n.Leave(context.Background()))
}

// A source offers the same random bytes as a blob and over HTTPS.
type source struct {
	dir, path string // path is the file that the server sends
	hash      []byte // SHA-256 of the bytes
	ref       blob.Ref
	ca        *gossiptest.Authority
	node      node
	server    *httptest.Server
}

// startSource starts a source with its files in dir. The caller must close it, even after an error.
func startSource(ctx context.Context, dir string, size int64) (s *source, err error) {
	s = &source{dir: dir, path: filepath.Join(dir, "file"), ca: gossiptest.NewAuthority()}
	s.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, s.path) }))
	s.server.TLS = s.ca.Config("server")
	s.server.TLS.ClientAuth, s.server.TLS.ClientCAs = tls.RequireAndVerifyClientCert, s.ca.Pool()
	s.server.TLS.DynamicRecordSizingDisabled = true // as between nodes
	s.server.StartTLS()

	if s.node, err = s.startNode(ctx, "source"); err != nil {
		return s, err
	}
	if err := s.node.openStore(ctx); err != nil {
		return s, err
	}
	content := func() io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), size) }
	if s.ref, err = s.node.store.Put(ctx, "blob", content(), 1); err != nil {
		return s, err
	}
	if s.hash, err = save(s.path, content()); err != nil {
		return s, err
	}
	// A receiver could own a pinned blob, and fetch it before the clock starts.
	return s, s.node.store.Unpin(ctx, "blob")
}

func (s *source) close() error {
	s.server.Close()
	return s.node.close()
}

func (s *source) startNode(ctx context.Context, name string, seeds ...string) (n node, err error) {
	n = node{name: name, dir: filepath.Join(s.dir, name)}
	n.Node, err = gossip.Start(ctx, gossip.Config{Name: name, Cluster: cluster.Name, Bind: "127.0.0.1:0", Join: seeds, TLS: s.ca.Config(name)})
	return n, err
}

// startReceiver starts a node without a store. The caller must close it, even after an error.
func (s *source) startReceiver(ctx context.Context, name string) (node, error) {
	n, err := s.startNode(ctx, name, s.node.Status().Addr)
	if err != nil {
		return n, err
	}
	return n, cluster.Await(ctx, timeout, func() bool { return n.Status().Synced && n.Status().Peers == 1 })
}

// download saves the bytes at path, over a new HTTPS connection.
func (s *source) download(ctx context.Context, path string) error {
	transport := &http.Transport{TLSClientConfig: s.ca.Config("client"), DisableKeepAlives: true}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.server.URL, nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	hash, err := save(path, resp.Body)
	if err != nil {
		return err
	}
	return s.check("download", hash)
}

// fetch copies the blob to w, and returns once the store has all of it.
func (s *source) fetch(ctx context.Context, store *blob.Store, w io.Writer) error {
	r, err := store.Get(ctx, s.ref)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, r)
	if err := errors.Join(err, r.Close()); err != nil {
		return err
	}
	return cluster.Await(ctx, timeout, func() bool { return store.Has(s.ref) })
}

// verify checks the store's copy of the blob.
func (s *source) verify(ctx context.Context, store *blob.Store) error {
	h := sha256.New()
	if err := s.fetch(ctx, store, h); err != nil {
		return err
	}
	return s.check("fetched blob", h.Sum(nil))
}

func (s *source) check(what string, hash []byte) error {
	if !bytes.Equal(hash, s.hash) {
		return fmt.Errorf("the %s has the hash %x, want %x", what, hash, s.hash)
	}
	return nil
}

// save writes r to a file, syncs the file, and returns its SHA-256 hash.
func save(path string, r io.Reader) ([]byte, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	h := sha256.New()
	w := bufio.NewWriterSize(io.MultiWriter(h, f), mib)
	_, err = io.Copy(w, r)
	err = errors.Join(err, w.Flush(), f.Sync(), f.Close())
	return h.Sum(nil), err
}
