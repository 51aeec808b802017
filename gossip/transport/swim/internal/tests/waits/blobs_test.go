//go:build long

package waits

import (
	"context"
	"io"
	"path/filepath"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
)

// playBlobs checks the waits for small blobs, among settled members and on a new one.
func playBlobs(c *cluster) {
	stores := map[*node]*blob.Store{}
	for _, n := range c.members {
		stores[n] = c.openBlobs(n)
	}

	for range 2 {
		c.pause()
		ref := c.putBlob(stores[pick(c.rng, c.members)])
		for _, n := range c.shuffled(c.members) {
			if !stores[n].Has(ref) {
				c.getBlob(stores[n], ref)
				break
			}
		}
	}

	ref := c.putBlob(stores[pick(c.rng, c.members)])
	newcomer := c.join()
	c.within("Owners lists a newcomer", 0, c.until(c.members, c.listsMembers))
	store := c.openBlobs(newcomer)
	c.getBlob(store, ref)
	c.putBlob(store)
}

func (c *cluster) openBlobs(n *node) (store *blob.Store) {
	c.within("blob.Open", 0, func(ctx context.Context) (err error) {
		store, err = blob.Open(ctx, n.Node, blob.Config{Dir: filepath.Join(c.dir, n.name+"-blobs")})
		return err
	})
	return store
}

// putBlob stores a new blob with two copies.
func (c *cluster) putBlob(store *blob.Store) (ref blob.Ref) {
	// The node calls an owner, which calls back for the index and the content. A call takes four
	// round trips. The name of the blob is a confirmed write.
	bound := c.trips(20) + c.confirmation()
	name := c.unique("blob")
	c.within("blob: Put", bound, func(ctx context.Context) (err error) {
		ref, err = store.Put(ctx, name, strings.NewReader(strings.Repeat(name, 2000)), 2)
		return err
	})
	return ref
}

// getBlob reads a blob that other members have.
func (c *cluster) getBlob(store *blob.Store, ref blob.Ref) {
	// A call takes four round trips. The node looks for holders in up to four rounds of calls, and
	// then makes up to three calls to fetch the blob.
	c.within("blob: Get", c.trips(4*(4+3)), func(ctx context.Context) error {
		r, err := store.Get(ctx, ref)
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = io.Copy(io.Discard, r)
		return err
	})
}
