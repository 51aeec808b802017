package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const mib = 1 << 20

// A downloader saves published blobs as ordinary files.
type downloader struct {
	store    *blob.Store
	out, tmp string  // directories for complete and incomplete files
	limit    float64 // in MiB per second, or 0
	progress *progress
}

func newDownloader(store *blob.Store, dir string, limit float64, p *progress) (*downloader, error) {
	d := &downloader{store: store, out: filepath.Join(dir, "files"), tmp: filepath.Join(dir, "incomplete"), limit: limit, progress: p}
	// A crash can leave incomplete files. They are not needed, because the store keeps what it has fetched.
	return d, errors.Join(os.RemoveAll(d.tmp), os.MkdirAll(d.tmp, 0o700), os.MkdirAll(d.out, 0o755))
}

// follow saves the latest version of each file until ctx ends or the node closes. Each file has its
// own goroutine, so that one without a live holder does not hold up the others.
func (d *downloader) follow(ctx context.Context, files *model.Map[blob.Ref]) {
	stops := map[string]func(){}
	for c := range files.Watch(ctx, model.WatchConfig{State: true}) {
		if stop, ok := stops[c.Key]; ok {
			stop()
			delete(stops, c.Key)
		}
		if c.Deleted {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		done := make(chan struct{})
		stops[c.Key] = func() {
			cancel()
			<-done
		}
		go func() {
			defer close(done)
			if err := d.save(ctx, c.Key, c.Value); err != nil && ctx.Err() == nil {
				slog.Error("cannot save a file", "name", c.Key, "err", err)
			}
		}()
	}
	for _, stop := range stops {
		stop()
	}
}

// save copies a blob to the output directory. The file gets its name only when it is complete.
func (d *downloader) save(ctx context.Context, name string, ref blob.Ref) error {
	if !filepath.IsLocal(name) || name != filepath.Base(name) || name == "." { // any member can choose a name
		return errors.New("the name is not a plain file name")
	}
	r, err := d.store.Get(ctx, ref)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	f, err := os.CreateTemp(d.tmp, "")
	if err != nil {
		return err
	}
	defer func() { _, _ = f.Close(), os.Remove(f.Name()) }() // in case of an error before Rename

	for left := ref.Size; left > 0; {
		n, err := io.CopyN(f, r, min(left, mib)) // the reader fetches and verifies each chunk
		if err != nil {
			return err
		}
		left -= n
		if left > 0 {
			d.progress.show(name, int(100*(ref.Size-left)/ref.Size))
		}
		if d.limit > 0 {
			if err := sleep(ctx, time.Duration(float64(n)/mib/d.limit*float64(time.Second))); err != nil {
				return err
			}
		}
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), filepath.Join(d.out, name)); err != nil {
		return err
	}
	d.progress.show(name, 100)
	return nil
}
