package blob

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"sync"
)

// A census serves one pass over many blobs. It records which other stores have complete copies, and which
// have no room. It asks each store for its inventory at most once, and only when it needs the answer. The
// answers are hints: no copy is deleted because of them. It is safe for concurrent use.
type census struct {
	peers   *peers
	members members
	patient bool // whether to wait for the inventory of a store that is slow to answer

	mu          sync.Mutex
	inventories map[string]*inventory
	refused     map[string]int64 // the size of the smallest blob for which each store had no room
}

// An inventory lists the complete copies of a store. It is empty if the store did not answer.
type inventory struct {
	loaded chan struct{} // closed once refs is filled
	refs   map[Ref]bool
}

func (p *peers) newCensus() *census {
	return &census{peers: p, members: p.members(), inventories: map[string]*inventory{}, refused: map[string]int64{}}
}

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
		inv = &inventory{loaded: make(chan struct{}), refs: map[Ref]bool{}}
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
		m.tier = lastResort
	}
	call, err := c.peers.start(ctx, m, request{header: header{Op: opInventory}})
	if err != nil {
		return
	}
	defer call.close()
	var (
		body = bufio.NewReader(call)
		n    uint32
		ref  Ref
	)
	for err = binary.Read(body, binary.BigEndian, &n); err == nil && n > 0; n-- {
		if err = binary.Read(body, binary.BigEndian, &ref); err == nil {
			inv.refs[ref] = true
		}
	}
}

// store sends an opStore request, unless the store has already refused a blob of that size.
func (c *census) store(ctx context.Context, m member, r request) error {
	c.mu.Lock()
	size, ok := c.refused[m.name]
	c.mu.Unlock()
	if ok && r.Ref.Size >= size && !c.lists(ctx, m, r.Ref) {
		return ErrFull
	}
	err := c.peers.ask(ctx, m, r)
	if errors.Is(err, ErrFull) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.refused[m.name] = r.Ref.Size
	}
	return err
}
