package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// importConcurrency is the number of keys that are written concurrently, so that they share disk
// syncs.
const importConcurrency = 64

// importCommand is the command that the -import flag also runs.
var importCommand = command{"import", "FILE", "write every key in a backup to the node, as new writes", (*caller).importBackup}

// Import is the import command in its other form, the -import flag of the daemon's command line.
type Import struct {
	File     string
	Addr     string
	TLS      flagutil.TLSFiles
	Timeout  time.Duration
	JSON     bool
	Env      flagutil.Env
	Warnings []string // about the command line, for Run to print
}

func (i Import) caller(stdout, stderr io.Writer) *caller {
	return &caller{addr: i.Addr, tls: i.TLS, timeout: i.Timeout, json: i.JSON, args: []string{i.File}, stdout: stdout, stderr: stderr}
}

// Check validates the flags, without contacting the daemon.
func (i Import) Check() error { return i.caller(nil, nil).check() }

// Run imports the file and returns the exit status. Check must have succeeded.
func (i Import) Run(ctx context.Context, stdout, stderr io.Writer) int {
	for _, warning := range i.Warnings {
		report(stderr, "kv: warning: %s", warning)
	}
	if err := i.caller(stdout, stderr).execute(ctx, importCommand); err != nil {
		report(stderr, "kv: %s", i.Env.Rename("-import: "+err.Error()))
		return exitFailed
	}
	return 0
}

// importJSON is what import prints with -json.
type importJSON struct {
	File string `json:"file"`
	Keys int    `json:"keys"`
}

// importBackup writes all keys of the backup that the argument names to the node. They are ordinary
// writes, so they are newer than the values that the cluster has.
func (c *caller) importBackup(ctx context.Context) error {
	file, err := os.Open(c.args[0])
	if err != nil {
		return err
	}
	defer file.Close()
	size := ""
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		size = " of " + megabytes(info.Size())
	}
	progress := startProgress(c.stderr, func(n int64) string { return "import: read " + megabytes(n) + size })
	defer progress.stop()
	backup, err := gossip.OpenBackup(ctx, io.TeeReader(file, progress))
	if err != nil {
		return err
	}
	defer func() { _ = backup.Close() }() // nothing was written to it
	keys := new(model.Map[[]byte])
	if err := backup.Attach(api.Space, keys); err != nil {
		return err
	}
	// Only a node that has caught up lists keys. Any other node could give the imported values
	// timestamps older than the writes that they should override, or be outside the cluster.
	if err := c.request(ctx, http.MethodGet, "/v1/kv?limit=1", nil, nil); err != nil {
		return err
	}
	count, err := c.importKeys(ctx, keys, progress)
	progress.stop()
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(importJSON{c.args[0], count})
	}
	_, err = fmt.Fprintf(c.stdout, "imported keys=%d\n", count)
	return err
}

// importKeys writes all keys until one fails, and returns their number.
func (c *caller) importKeys(ctx context.Context, keys *model.Map[[]byte], progress *progress) (int, error) {
	total := int64(keys.Len())
	progress.next(func(n int64) string {
		return fmt.Sprintf("import: wrote %d of %d keys (%d%%)", n, total, 100*n/max(total, 1))
	})
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan string)
	var writers sync.WaitGroup
	for range importConcurrency {
		writers.Go(func() {
			for key := range next {
				if err := c.importKey(ctx, keys, key); err != nil {
					cancel(fmt.Errorf("key %q: %w", key, err))
					continue
				}
				progress.done.Add(1)
			}
		})
	}
	count := 0
	for key := range keys.All() {
		if ctx.Err() != nil {
			break
		}
		next <- key
		count++
	}
	close(next)
	writers.Wait()
	return count, context.Cause(ctx)
}

// importKey writes a key unless it has expired. It retries for as long as the node asks it to.
func (c *caller) importKey(ctx context.Context, keys *model.Map[[]byte], key string) error {
	for {
		value, expires, ok := keys.GetWithExpiry(key)
		if !ok {
			return nil
		}
		query := url.Values{}
		if !expires.IsZero() {
			query.Set("ttl", max(time.Until(expires), api.MinTTL).String())
		}
		if c.confirm != "" {
			query.Set("confirm", c.confirm)
		}
		err := c.request(ctx, http.MethodPut, "/v1/kv/"+url.PathEscape(key)+"?"+query.Encode(), value, nil)
		busy, ok := errors.AsType[*busyError](err)
		if !ok {
			return err
		}
		select {
		case <-time.After(time.Duration(busy.seconds) * time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
