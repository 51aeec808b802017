package store

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A backend is a store to be measured. put returns when the write is acknowledged.
type backend interface {
	put(ctx context.Context, key string, value []byte) error
	close() error
}

// fileBackend is the raw disk: each write appends to a file and syncs it.
type fileBackend struct{ *os.File }

func openFile(dir string) (backend, error) {
	f, err := os.Create(filepath.Join(dir, "file"))
	return fileBackend{f}, err
}

func (f fileBackend) put(context.Context, string, []byte) error {
	if _, err := f.Write(make([]byte, 150)); err != nil {
		return err
	}
	return f.Sync()
}

func (f fileBackend) close() error { return f.Close() }

// nodeBackend is a node of this library with one map.
type nodeBackend struct {
	node *gossip.Node
	keys model.Map[[]byte]
}

func openNode(mode gossip.Sync) func(dir string) (backend, error) {
	return func(dir string) (backend, error) { return startNode("bench", gossip.Config{Dir: dir, Sync: mode}) }
}

func startNode(name string, cfg gossip.Config) (*nodeBackend, error) {
	cfg.Name = name
	cfg.Bind = "127.0.0.1:0"
	n := new(nodeBackend)
	var err error
	if n.node, err = gossip.Start(context.Background(), cfg); err != nil {
		return nil, err
	}
	if err := n.node.Attach("map", &n.keys); err != nil {
		return nil, errors.Join(err, n.node.Close())
	}
	return n, nil
}

func (n *nodeBackend) put(ctx context.Context, key string, value []byte) error {
	return n.keys.Set(ctx, key, value)
}

func (n *nodeBackend) close() error { return n.node.Close() }

// awaitPeers waits until all nodes know each other, and each has two links (one in a cluster of
// two).
func awaitPeers(ctx context.Context, nodes []*nodeBackend) error {
	for _, n := range nodes {
		for s := n.node.Status(); s.Peers < len(nodes)-1 || s.Links < min(len(nodes)-1, 2); s = n.node.Status() {
			if err := ctx.Err(); err != nil {
				return err
			}
			time.Sleep(time.Millisecond)
		}
	}
	return nil
}

// boltBackend is a bbolt database. One goroutine commits all waiting writes in a single
// transaction.
type boltBackend struct {
	db     *bbolt.DB
	writes chan boltWrite
	done   chan struct{}
}

type boltWrite struct {
	key, value []byte
	done       chan error
}

// openBolt opens the baseline for SyncAlways. Like etcd, it does not write the freelist, which bbolt can rebuild.
func openBolt(dir string) (backend, error) {
	return startBolt(dir, &bbolt.Options{NoFreelistSync: true})
}

// openUnsyncedBolt opens the baseline for SyncInterval, whose writes don't wait for the disk either.
func openUnsyncedBolt(dir string) (backend, error) {
	return startBolt(dir, &bbolt.Options{NoSync: true, NoFreelistSync: true})
}

func startBolt(dir string, options *bbolt.Options) (backend, error) {
	db, err := bbolt.Open(filepath.Join(dir, "db"), 0o600, options)
	if err != nil {
		return nil, err
	}
	s := &boltBackend{db: db, writes: make(chan boltWrite, 256), done: make(chan struct{})}
	go s.commit()
	return s, nil
}

func (s *boltBackend) commit() {
	defer close(s.done)
	for first := range s.writes {
		group := []boltWrite{first}
		for range len(s.writes) {
			group = append(group, <-s.writes)
		}
		err := s.db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte("map"))
			for _, w := range group {
				if err == nil {
					err = b.Put(w.key, w.value)
				}
			}
			return err
		})
		for _, w := range group {
			w.done <- err
		}
	}
}

func (s *boltBackend) put(_ context.Context, key string, value []byte) error {
	w := boltWrite{[]byte(key), value, make(chan error, 1)}
	s.writes <- w
	return <-w.done
}

func (s *boltBackend) close() error {
	close(s.writes)
	<-s.done
	return s.db.Close()
}
