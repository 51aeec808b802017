package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A file with too few copies is announced only if it replaces no other.
func TestPublishWithFullStore(t *testing.T) {
	cluster := gossiptest.Start(t, "a", "b")
	open := func(name string, maxBytes int64) *blob.Store {
		store, err := blob.Open(t.Context(), cluster.Node(name), blob.Config{Dir: t.TempDir(), MaxBytes: maxBytes})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		return store
	}
	open("b", 1)
	store, files, path := open("a", 0), new(model.Map[blob.Ref]), filepath.Join(t.TempDir(), "file")
	if err := cluster.Node("a").Attach("files", files); err != nil {
		t.Fatal(err)
	}
	for i, want := range []error{nil, blob.ErrTooFewCopies} {
		if err := os.WriteFile(path, make([]byte, i+1), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := publish(t.Context(), store, files, path, 2); !errors.Is(err, want) {
			t.Errorf("publishing version %d: %v, want %v", i+1, err, want)
		}
		if ref, _ := files.Get("file"); ref.Size != 1 {
			t.Errorf("after version %d, the announced file has %d bytes, want 1", i+1, ref.Size)
		}
	}
}

// A signal is not a failure, but it must not hide one.
func TestIsFailure(t *testing.T) {
	for err, want := range map[error]bool{
		nil:                      false,
		context.Canceled:         false,
		context.DeadlineExceeded: true,
		errors.Join(context.Canceled, gossip.ErrNotHandedOver): true,
		errors.Join(context.Canceled, gossip.ErrNotDurable):    true,
	} {
		if got := isFailure(err); got != want {
			t.Errorf("isFailure(%v) = %v, want %v", err, got, want)
		}
	}
}
