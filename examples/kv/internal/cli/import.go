package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
)

// transferJSON is what import, and export to a file, print with -json.
type transferJSON struct {
	File    string `json:"file"`
	Keys    int64  `json:"keys"`
	Expired int64  `json:"expired,omitempty"`
	Skipped int64  `json:"skipped,omitempty"` // keys outside -prefix
}

// importFile writes the keys in the file that the argument names to the node. They are ordinary
// writes, so they are newer than the values that the cluster has.
func (c *caller) importFile(ctx context.Context) error {
	in, size := c.stdin, ""
	if c.args[0] != "-" {
		file, err := os.Open(c.args[0])
		if err != nil {
			return flagutil.WithoutPath(err)
		}
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			size = " of " + megabytes(info.Size())
		}
		in = file
	}
	screen := c.stderr
	if file, ok := in.(*os.File); ok && isTerminal(file) { // the user is typing
		screen = io.Discard
	}
	source := &importSource{in: in, prefix: c.only}
	progress := startProgress(screen, func(n int64) string {
		if total := source.total.Load(); total > 0 {
			return fmt.Sprintf("import: wrote %d of %d keys (%d%%)", n, total, 100*n/total)
		}
		return fmt.Sprintf("import: wrote %d keys, read %s%s", n, megabytes(source.bytes.Load()), size)
	})
	defer progress.stop()
	out := &batchWriter{caller: c, progress: progress, maxBody: api.MaxBatchBytes}
	err := c.importAll(ctx, source, out)
	progress.stop()
	switch {
	case err != nil && out.unknown > 0:
		return fmt.Errorf("%w; keys written: %d, and possibly %d more", err, out.written, out.unknown)
	case err != nil:
		return fmt.Errorf("%w; keys written: %d", err, out.written)
	case source.flagged > 0:
		report(c.stderr, "kv import: warning: kv does not store Consul's flags; entries in the input that had some: %d", source.flagged)
	}
	if source.plainValues > 0 {
		report(c.stderr, `kv import: warning: "value" is decoded as base64, so put plain text in "text"; values in the input that look like text but became binary: %d, the first on line %d`,
			source.plainValues, source.firstPlainLine)
	}
	if source.skipped > 0 && slices.Contains(c.env, "prefix") {
		report(c.stderr, "kv import: warning: KV_PREFIX is %q; keys left out because of it: %d", c.only, source.skipped)
	}
	if out.written == 0 {
		cause := "the input has no keys"
		if out.expired > 0 {
			cause = "the entries have expired"
		} else if source.skipped > 0 {
			cause = fmt.Sprintf("no key begins with %q; -prefix selects keys, and is not added to them", c.only)
		}
		report(c.stderr, "kv import: warning: nothing was imported: %s", cause)
	}
	if c.json {
		return c.printJSON(transferJSON{c.args[0], out.written, out.expired, source.skipped})
	}
	line := fmt.Sprintf("imported keys=%d", out.written)
	if out.expired > 0 {
		line += fmt.Sprintf(" expired=%d", out.expired)
	}
	if source.skipped > 0 {
		line += fmt.Sprintf(" skipped=%d", source.skipped)
	}
	_, err = fmt.Fprintln(c.stdout, line)
	return err
}

// importAll writes entries while the next ones are being read. A read from a pipe or a terminal
// cannot be canceled, so it is abandoned if the import fails.
func (c *caller) importAll(ctx context.Context, source *importSource, out *batchWriter) error {
	// Only a node that has caught up lists keys. Any other node could give the imported values
	// timestamps older than the writes that they should override, or be outside the cluster.
	body, header, err := c.fetch(ctx, shortListing)
	if err == nil {
		_, err = c.listedKeys(ctx, header, body)
	}
	if err != nil && statusOf(err) != api.StatusBinaryKey {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	batches := make(chan []keyio.Entry)
	done := make(chan error, 1)
	go func() {
		defer close(batches)
		done <- source.send(ctx, batches)
	}()
	joined := make(chan []keyio.Entry)
	go readAhead(ctx, batches, joined)
	for entries := range joined {
		if err := out.write(ctx, entries); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return errInterrupted
	}
	return <-done
}
