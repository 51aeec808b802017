package blob

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"
)

// maxSlowFailures is the number of slow failures in a row after which a pass stops asking a store. A failure is
// slow if it takes at least stuckTimeout. Without this limit, a hung disk on either side would cost a timeout for
// each blob.
const maxSlowFailures = 3

// A census serves one pass over many blobs. It records which other stores have complete copies, and which
// have no room or keep failing. It asks each store for its inventory at most once, and only when it needs the
// answer. The answers are hints: no copy is deleted because of them. It is safe for concurrent use.
type census struct {
	peers   *peers
	members members
	began   time.Time
	patient bool // whether to wait for the inventory of a store that is slow to answer

	mu           sync.Mutex
	inventories  map[string]*inventory
	refused      map[string]int64   // the size of the smallest blob for which each store had no room
	slowFailures map[string][]error // of each store since its last success
}

// An inventory lists the complete copies of a store. It is empty if the store did not answer.
type inventory struct {
	loaded chan struct{} // closed once refs is filled
	refs   map[Ref]bool
}

func (p *peers) newCensus() *census {
	return &census{
		peers: p, members: p.members(), began: time.Now(),
		inventories: map[string]*inventory{}, refused: map[string]int64{}, slowFailures: map[string][]error{},
	}
}

// hasBeenStuck reports whether a store has been stuck during this pass. It is for requests that no other store
// can answer, so it ignores earlier passes: the store may have recovered since.
func (c *census) hasBeenStuck(m member) bool { return c.peers.dialer.wasStuckSince(m.name, c.began) }

// holders returns up to n of the ranked members that have a complete copy, from as many zones as possible.
func (c *census) holders(ctx context.Context, ranked members, ref Ref, n int) members {
	return ranked.filter(isStore).choose(n, func(m member) bool { return c.lists(ctx, m, ref) })
}

// lists reports whether a store has a complete copy.
func (c *census) lists(ctx context.Context, m member, ref Ref) bool {
	if m.self {
		return c.peers.dir.has(ref)
	}
	c.mu.Lock()
	inv, ok := c.inventories[m.name]
	if !ok {
		inv = &inventory{loaded: make(chan struct{})}
		c.inventories[m.name] = inv
	}
	c.mu.Unlock()
	if !ok {
		c.load(ctx, m, inv)
	}
	select {
	case <-inv.loaded:
		return inv.refs[ref]
	case <-ctx.Done():
		return false
	}
}

func (c *census) load(ctx context.Context, m member, inv *inventory) {
	defer close(inv.loaded)
	if c.patient {
		m.tier = stuckStore
	} else if c.hasBeenStuck(m) {
		return
	}
	// The store answers from memory, but it needs a lock that may be held during a call to a hung disk.
	var refs map[Ref]bool
	err := c.peers.work(ctx, m, 0, func(conn *call) (err error) {
		refs, err = readInventory(conn)
		return err
	})
	if err == nil {
		inv.refs = refs
	}
}

func readInventory(c *call) (map[Ref]bool, error) {
	if _, err := c.Write(request{Op: opInventory}.encode()); err != nil {
		return nil, err
	}
	if err := readStatus(c); err != nil {
		return nil, err
	}
	var (
		body = bufio.NewReader(c)
		n    uint32
		ref  Ref
	)
	if err := binary.Read(body, binary.BigEndian, &n); err != nil {
		return nil, err
	}
	refs := map[Ref]bool{}
	for range n {
		if err := binary.Read(body, binary.BigEndian, &ref); err != nil {
			return nil, err
		}
		refs[ref] = true
	}
	return refs, nil
}

// store sends an opStore request, unless the store keeps failing slowly, or has refused a blob of that size.
func (c *census) store(ctx context.Context, m member, r request) error {
	c.mu.Lock()
	size, hasRefused := c.refused[m.name]
	slowFailures := c.slowFailures[m.name]
	c.mu.Unlock()
	if len(slowFailures) >= maxSlowFailures {
		return slowFailures[0]
	}
	if c.peers.isPostponed(m) {
		return errStuck
	}
	if hasRefused && r.Ref.Size >= size && !c.lists(ctx, m, r.Ref) {
		return ErrFull
	}
	began := time.Now()
	err := c.peers.confirm(ctx, m, r)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, willRetry := m.retry(err)
	switch {
	case err == nil:
		delete(c.slowFailures, m.name)
	case errors.Is(err, ErrFull):
		c.refused[m.name] = r.Ref.Size
	case time.Since(began) >= stuckTimeout && !willRetry:
		c.slowFailures[m.name] = append(c.slowFailures[m.name], err)
	}
	return err
}
