//go:build long || race

package blob_test

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestBadArguments(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, bare, ctx := c.start("a"), fixture.StartBare(t, c.net, "bare").Node, t.Context()
		file := filepath.Join(t.TempDir(), "file")
		fixture.Must(t, os.WriteFile(file, nil, 0o600))
		for _, test := range []struct {
			err  error
			want string
		}{
			{errorOf(blob.Open(ctx, bare, blob.Config{})), "Config.Dir is required"},
			{errorOf(blob.Open(ctx, bare, blob.Config{Dir: "x", MaxBytes: -1})), "Config.MaxBytes: -1 is negative"},
			{errorOf(blob.Open(ctx, bare, blob.Config{Dir: "x", ScanRate: -1})), "Config.ScanRate: -1 is negative"},
			{errorOf(blob.Open(ctx, bare, blob.Config{Dir: file})), file},
			{errorOf(blob.Open(ctx, a.node, blob.Config{Dir: t.TempDir()})), "already has a store"},
			{errorOf(a.Put(ctx, "", strings.NewReader("x"), 1)), "1 to 1024 bytes"},
			{errorOf(a.Put(ctx, "\x00x", strings.NewReader("x"), 1)), "no zero byte"},
			{errorOf(a.Put(ctx, "x", strings.NewReader("x"), 0)), "must be at least 1"},
			{errorOf(a.Get(ctx, blob.Ref{})), "invalid reference"},
			{errorOf(a.Get(ctx, blob.Ref{Hash: [32]byte{1}, Size: -1})), "invalid reference"},
			{a.Pin(ctx, "x", blob.Ref{Hash: [32]byte{1}, Size: blob.MaxSize + 1}, 1), "invalid reference"},
			{a.Unpin(ctx, strings.Repeat("x", 1025)), "1 to 1024 bytes"},
		} {
			if test.err == nil || !strings.Contains(test.err.Error(), test.want) {
				t.Errorf("got %v, want an error with %q", test.err, test.want)
			}
		}
		for range 2 { // neither a failed Open nor a closed store is in the way
			s, err := blob.Open(ctx, bare, blob.Config{Dir: t.TempDir()})
			fixture.Must(t, err)
			fixture.Must(t, s.Close())
		}
	})
}

// A download that was cut short must not be stored as if it were the whole content.
func TestFailingReader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		for _, cause := range []error{io.ErrUnexpectedEOF, os.ErrPermission} {
			_, err := a.Put(t.Context(), "x", io.MultiReader(bytes.NewReader(content(1, mib+1)), iotest.ErrReader(cause)), 1)
			wantError(t, "Put", err, cause)
			if _, ok := a.Lookup("x"); ok || c.files("a") != nil || a.Status().Bytes != 0 {
				t.Errorf("Put leaves a pin (%v), the files %q, and the status %+v", ok, c.files("a"), a.Status())
			}
		}
	})
}

// A reference with the wrong size names no blob, and does not make the real one look damaged.
func TestWrongSize(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		ref := a.put("x", owned(1, 100, "a", "b"), 1)
		_, err := b.read(blob.Ref{Hash: ref.Hash, Size: 99})
		wantError(t, "Get", err, blob.ErrUnavailable, context.DeadlineExceeded)
		if !strings.Contains(err.Error(), "a: no copy") || !a.Has(ref) || c.files("b") != nil {
			t.Errorf("got %q, Has = %v, and the files %q", err, a.Has(ref), c.files("b"))
		}
	})
}

// Malformed and stalled requests do not disturb a store.
func TestBadRequests(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), owned(1, 100, "a", "b")
		ref := a.put("x", data, 1)
		for op := range byte(10) {
			for _, rest := range []string{
				"",
				"\x00\x00\x00\x00\x00\x00\x00\x64" + "\xff\xff\xff\xff" + "\x00\x00", // a chunk beyond the end
				"\xff\xff\xff\xff\xff\xff\xff\xff" + "\x00\x00\x00\x00" + "\x00\x00", // a negative size
				"\x00\x00\x00\x00\x00\x00\x00\x64" + "\x00\x00\x00\x00" + "\xff\xff", // a name that never comes
			} {
				conn, err := b.node.Dial(t.Context(), "a", "scuttlebutt.blobs")
				fixture.Must(t, err)
				_, err = conn.Write(append(append([]byte{op}, ref.Hash[:]...), rest...))
				fixture.Must(t, err)
				fixture.Must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
				fixture.Must(t, errorOf(io.ReadAll(conn)))
				_ = conn.Close()
			}
		}
		b.mustRead(ref, data)
	})
}
