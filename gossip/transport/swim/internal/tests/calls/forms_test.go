//go:build long || race

package calls

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// This file has the calls and callbacks that are too long for the table.

func errorOf[T any](_ T, err error) error { return err }

func ignore[T any](T) error { return nil }

// drain reads an iterator to its end.
func drain[T any](ctx context.Context, all iter.Seq[T]) error {
	all(func(T) bool { return true })
	return ctx.Err()
}

func drainPairs[K, V any](ctx context.Context, all iter.Seq2[K, V]) error {
	all(func(K, V) bool { return true })
	return ctx.Err()
}

func replace(string, bool) string { return "new" }

func merge([]string) string { return "new" }

func (n *node) checkValue(string, bool) error { return n.check() }

func (n *node) checkValues([]string) error { return n.check() }

func (n *node) checkTotal(int64) error { return n.check() }

func (n *node) edit(e *model.MapEdit[string]) error {
	return errors.Join(e.Set("k", "new"), n.check())
}

func (n *node) editSealed(e *sealed.Edit[string]) error {
	return errors.Join(e.Set("k", "new"), n.check())
}

func deleteIfPresent(e *model.MapEdit[string]) error {
	if _, ok := e.Get("k"); ok {
		e.Delete("k")
	}
	return nil
}

func compareAfterGet(ctx context.Context, n *node) error {
	old, _ := n.m.Get("k")
	return n.m.CompareAndSet(ctx, "k", old, "new")
}

// writeUnstored writes a tag, which does not wait for the disk. If the node has stopped, the call
// that follows reports that.
func writeUnstored(n *node) {
	_ = n.SetTags(background, map[string]string{"time": time.Now().String()})
}

func confirm(ctx context.Context, n *node) error {
	writeUnstored(n)
	return n.Confirm(ctx, gossip.All)
}

func flush(ctx context.Context, n *node) error {
	writeUnstored(n)
	return n.Flush(ctx)
}

func await(ctx context.Context, n *node) error {
	writeUnstored(n.other)
	return n.Await(ctx, n.other.Token())
}

func attachWith(_ context.Context, n *node) error {
	return n.AttachWith("set", new(model.Set[int]), gossip.SpaceConfig{MaxKeys: 1})
}

// A slowWriter takes two timeouts for its first write.
type slowWriter struct{ first sync.Once }

func (w *slowWriter) Write(b []byte) (int, error) {
	w.first.Do(func() { time.Sleep(2 * timeout) })
	return len(b), nil
}

func backUpSlowly(ctx context.Context, n *node) error { return n.Backup(ctx, new(slowWriter)) }

func syncInVain(ctx context.Context, n *node) error {
	near, far := net.Pipe()
	defer far.Close()
	return n.Sync(ctx, near, gossip.SyncConfig{})
}

func dial(ctx context.Context, n *node) error {
	conn, err := n.Dial(ctx, n.other.name, "service")
	if err != nil {
		return err
	}
	_ = conn.Close() // the service may have closed its end first
	return nil
}

// retire names a live member, so Retire refuses. A successful call would not wait for anything
// more.
func retire(ctx context.Context, n *node) error {
	err := n.Retire(ctx, n.other.name)
	if errors.Is(err, gossip.ErrAlive) {
		return nil
	}
	return errors.Join(errors.New("Retire did not refuse a live member"), err)
}

func putBlob(ctx context.Context, n *node) error {
	return errorOf(n.blobs.Put(ctx, "k", strings.NewReader("new"), 2))
}

func readBlob(ctx context.Context, n *node, ref blob.Ref) error {
	r, err := n.blobs.Get(ctx, ref)
	if err != nil {
		return err
	}
	defer r.Close()
	return errorOf(io.ReadAll(r))
}

func readMissingBlob(ctx context.Context, n *node) error {
	missing := n.ref
	missing.Hash[0]++
	return readBlob(ctx, n, missing)
}

// joinGroup joins a group on demand, as a server does for a request.
func joinGroup(ctx context.Context, n *node) error {
	_, err := n.host.Join(ctx, "new", group.Config{Stored: true})
	if !errors.Is(err, group.ErrJoined) {
		return err
	}
	if n.host.Group("new") == nil {
		return errors.New("Join returned ErrJoined, but the group is not running")
	}
	return nil
}

func restoreGroup(ctx context.Context, n *node) error {
	return n.host.Restore(ctx, "new", bytes.NewReader(n.backup))
}
