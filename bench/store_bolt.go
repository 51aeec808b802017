package main

import (
	"context"
	"path/filepath"

	"go.etcd.io/bbolt"
)

// boltBackend has one goroutine that puts all writes that wait into one transaction.
type boltBackend struct {
	db     *bbolt.DB
	writes chan boltWrite
	done   chan struct{}
}

type boltWrite struct {
	key, value []byte
	done       chan error
}

func openBolt(dir string) (backend, error) {
	db, err := bbolt.Open(filepath.Join(dir, "db"), 0o600, nil)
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
