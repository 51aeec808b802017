package blob

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// peers finds the stores of other nodes, and sends them requests.
type peers struct {
	node   *gossip.Node
	stores model.Presence[bool] // the model of StoresSpace
}

// ranked returns the other live members in the order in which all nodes prefer them for a blob. The second
// result lists the members that are not known to have a store, but may have just opened one.
func (p *peers) ranked(ref Ref) (stores, others []string) {
	for _, m := range p.node.Owners(string(ref.Hash[:]), math.MaxInt) {
		switch _, ok := p.stores.Get(m.Name); {
		case m.Self:
		case ok:
			stores = append(stores, m.Name)
		default:
			others = append(others, m.Name)
		}
	}
	return stores, others
}

// start sends a request, and returns the call with the body of a successful response.
func (p *peers) start(ctx context.Context, node string, r request) (*call, error) {
	dialCtx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	conn, err := p.node.Dial(dialCtx, node, service)
	if err != nil && ctx.Err() == nil && dialCtx.Err() != nil {
		return nil, fmt.Errorf("no answer in %v", stallTimeout) // not the caller's DeadlineExceeded
	} else if err != nil {
		return nil, err
	}
	c := newCall(ctx, conn, stallTimeout)
	if r.Op == opVouch || r.Op == opStore {
		c.readTimeout = 0 // the answer takes as long as the whole blob, and the call ends if the node fails
	}
	if _, err = c.Write(r.encode()); err == nil {
		err = readStatus(c)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// ask sends a request whose response has no body.
func (p *peers) ask(ctx context.Context, node string, r request) error {
	c, err := p.start(ctx, node, r)
	if err == nil {
		c.close()
	}
	return err
}

// askSome sends a request to the nodes in order, until want of them have succeeded. It keeps as many
// requests in flight as it still needs successes, for as long as proceed returns true.
func (p *peers) askSome(ctx context.Context, nodes []string, want int, r request, proceed func() bool) (got int, failed failures) {
	var (
		mu      sync.Mutex
		workers sync.WaitGroup
	)
	next := func() (node string, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		if ok = len(nodes) > 0; ok {
			node, nodes = nodes[0], nodes[1:]
		}
		return node, ok
	}
	for range min(want, len(nodes)) {
		workers.Go(func() {
			for node, ok := next(); ok && proceed(); node, ok = next() {
				err := p.ask(ctx, node, r)
				mu.Lock()
				if err == nil {
					got++
				} else if ctx.Err() == nil && !errors.Is(err, gossip.ErrNoService) && !errors.Is(err, errors.ErrUnsupported) {
					failed.add(node, err)
				}
				mu.Unlock()
				if err == nil || ctx.Err() != nil {
					return
				}
			}
		})
	}
	workers.Wait()
	return got, failed
}

// A census records which other stores have complete copies. It asks each store at most once, and only when
// it needs the answer. The answers are hints: no copy is deleted because of them.
type census struct {
	peers       *peers
	inventories map[string]map[Ref]bool
}

func (p *peers) newCensus() *census { return &census{p, map[string]map[Ref]bool{}} }

// find looks for up to want holders of a blob among the given stores. It also returns the remaining stores.
func (c *census) find(ctx context.Context, stores []string, ref Ref, want int) (holders, rest []string) {
	for _, node := range stores {
		if len(holders) < want && c.inventory(ctx, node)[ref] {
			holders = append(holders, node)
		} else {
			rest = append(rest, node)
		}
	}
	return holders, rest
}

// inventory returns the complete copies of a node. If the node does not answer, the result is empty.
func (c *census) inventory(ctx context.Context, node string) map[Ref]bool {
	if all, ok := c.inventories[node]; ok {
		return all
	}
	all := map[Ref]bool{}
	c.inventories[node] = all
	body, err := c.peers.start(ctx, node, request{header: header{Op: opInventory}})
	if err != nil {
		return all
	}
	defer body.close()
	var (
		n   uint32
		ref Ref
	)
	for err = binary.Read(body, binary.BigEndian, &n); err == nil && n > 0; n-- {
		if err = binary.Read(body, binary.BigEndian, &ref); err == nil {
			all[ref] = true
		}
	}
	return all
}
