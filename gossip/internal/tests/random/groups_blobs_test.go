//go:build long

package random

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
)

// maxBlobs limits the blobs of a run, because each copy waits for the disk.
const maxBlobs = 4

// A pinnedBlob is a blob that Put has stored. Its content is made of its name.
type pinnedBlob struct {
	name string
	pin  blob.Pin
}

func (r *groupRun) put(h *groupHost) {
	r.keys++
	b := &pinnedBlob{name: fmt.Sprint("blob-", r.keys), pin: blob.Pin{Copies: r.dice.between(1, 2)}}
	mustSucceed := r.isSlow() && r.isCalm()
	err := r.driver.block(r.limit(5*time.Second), func(ctx context.Context) (err error) {
		b.pin.Ref, err = h.store.Put(ctx, b.name, strings.NewReader(r.pad(b.name, slowBlob)), b.pin.Copies)
		return err
	})
	r.report.tracef("%s puts %s with %d copies: %v", h.name, b.name, b.pin.Copies, err)
	if err == nil {
		r.blobs = append(r.blobs, b)
		if got := len(r.holders(b)); got < b.pin.Copies {
			r.report.fail(lost, "Put returned nil with %d copies of %s, want %d", got, b.name, b.pin.Copies)
		}
	} else if mustSucceed || !errors.Is(err, blob.ErrTooFewCopies) {
		r.report.fail(callFailed, "%s cannot put %s: %v", h.name, b.name, err)
	}
}

// holders returns the machines that have a blob on disk, including those that are down.
func (r *groupRun) holders(b *pinnedBlob) []*groupHost {
	return filter(r.hosts, func(h *groupHost) bool { return h.store != nil && h.store.Has(b.pin.Ref) })
}

// checkBlobHandoff checks that other machines have the blobs of a node that has stopped without an error.
func (r *groupRun) checkBlobHandoff(h *groupHost, permanent bool) {
	for _, b := range r.blobs {
		want := 1
		if permanent {
			want = b.pin.Copies
		}
		if got := len(r.holders(b)) - 1; h.store.Has(b.pin.Ref) && got < want {
			r.report.fail(falseLeave, "%s leaves %d other copies of %s, want %d", h.name, got, b.name, want)
		}
	}
}

// checkBlobs checks the pins and copies of a converged cluster. It reads no blob, which would add a copy.
func (r *groupRun) checkBlobs() {
	for _, b := range r.blobs {
		if got := len(r.holders(b)); got < b.pin.Copies {
			r.report.fail(lost, "%s has %d copies, want %d", b.name, got, b.pin.Copies)
		}
		for _, h := range r.hosts {
			if got, _ := h.store.Lookup(b.name); got != b.pin {
				r.report.fail(lost, "%s has the pin %v for %s, want %v", h.name, got, b.name, b.pin)
			}
		}
	}
}

func (r *groupRun) readBlobs() {
	for _, b := range r.blobs {
		var got []byte
		h := oneOf(r.dice, r.hosts...)
		err := r.driver.block(r.limit(time.Minute), func(ctx context.Context) error {
			content, err := h.store.Get(ctx, b.pin.Ref)
			if err != nil {
				return err
			}
			defer content.Close()
			got, err = io.ReadAll(content)
			return err
		})
		if err != nil || string(got) != r.pad(b.name, slowBlob) {
			r.report.fail(lost, "%s reads %s as %.40q, %v", h.name, b.name, got, err)
		}
	}
}
