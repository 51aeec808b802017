package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startDownloader returns a downloader on a single node, the map of files, and a blob that contains "content".
func startDownloader(t *testing.T) (*downloader, *model.Map[blob.Ref], blob.Ref) {
	dir, node := t.TempDir(), gossiptest.Start(t, "a").Node("a")
	store, err := blob.Open(t.Context(), node, blob.Config{Dir: filepath.Join(dir, "blobs")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	files := new(model.Map[blob.Ref])
	ref, err1 := store.Put(t.Context(), "pin", strings.NewReader("content"), 1)
	d, err2 := newDownloader(store, dir, 0, newProgress(io.Discard))
	if err := errors.Join(err1, err2, node.Attach("files", files)); err != nil {
		t.Fatal(err)
	}
	return d, files, ref
}

func TestBadNames(t *testing.T) {
	d, _, ref := startDownloader(t)
	for _, name := range []string{"", ".", "..", "../escaped", "a/../../escaped", "a/b", filepath.Join(t.TempDir(), "escaped")} {
		if err := d.save(t.Context(), name, ref); err == nil || !strings.Contains(err.Error(), "not a plain file name") {
			t.Errorf("save(%q) = %v, want an error about the name", name, err)
		}
	}
}

// A blob that no node has holds up neither other files nor a later version of its own file.
func TestMissingBlob(t *testing.T) {
	d, files, ref := startDownloader(t)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	if err := files.Set(ctx, "first", blob.Ref{Hash: [32]byte{1}, Size: 1}); err != nil {
		t.Fatal(err)
	}
	running.Go(func() { d.follow(ctx, files) })
	for _, name := range []string{"second", "first"} {
		if err := files.Set(ctx, name, ref); err != nil {
			t.Fatal(err)
		}
		gossiptest.Eventually(t, name+" is saved", func() bool {
			data, _ := os.ReadFile(filepath.Join(d.out, name))
			return string(data) == "content"
		})
	}
}

type fakeTerminal struct{ bytes.Buffer }

func (*fakeTerminal) Size() (cols, rows int, err error) { return 40, 24, nil }

func TestProgress(t *testing.T) {
	var plain bytes.Buffer
	var screen fakeTerminal
	for _, p := range []*progress{newProgress(&plain), newProgress(&screen)} {
		for _, percent := range []int{5, 41, 42, 100} {
			p.show("\x1b a long name", percent)
		}
	}
	if want := "saving \"\\x1b a long name\": 41%\nsaved \"\\x1b a long name\"\n"; plain.String() != want {
		t.Errorf("the plain output is %q, want %q", &plain, want)
	}
	if want := `[########............]  41% "\x1b a lon` + "\x1b[K\n"; !strings.Contains(screen.String(), want) {
		t.Errorf("the terminal output %q lacks %q", &screen.Buffer, want)
	}
}
