package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	// reserved begins the names of a node's own spaces.
	reserved = "gossip:"
	// metadataSpace has what nodes say of themselves.
	metadataSpace = reserved + "metadata"
)

// described is what nodes say of themselves.
type described struct {
	values model.Presence[[]byte]

	mu        sync.Mutex
	listeners []*listener
	wanted    []byte // what this node could not say yet; nil if nothing
}

// listener collects the nodes whose metadata may have changed, for one reader of MemberEvents.
type listener struct {
	nodes map[string]bool // guarded by described.mu; if it has mostDescribed names, some may be missing
	wake  chan struct{}   // capacity 1
}

// mostDescribed bounds the memory of a listener that nobody reads.
const mostDescribed = 10_000

// listen returns a new listener. The caller must stop it.
func (d *described) listen() *listener {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := &listener{map[string]bool{}, make(chan struct{}, 1)}
	d.listeners = append(d.listeners, l)
	return l
}

func (d *described) stop(l *listener) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.listeners = slices.DeleteFunc(d.listeners, func(o *listener) bool { return o == l })
}

// signal says that values may show something else of a node.
func (d *described) signal(node string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.listeners {
		if len(l.nodes) < mostDescribed {
			l.nodes[node] = true
		}
		select {
		case l.wake <- struct{}{}:
		default: // it has not seen the last one yet
		}
	}
}

// note signals the node that a change of values is about: the one that wrote the old value, or the new one.
func (d *described) note(c model.Change) {
	for _, u := range [...]*model.Update{c.Old, c.New} {
		if u != nil {
			d.signal(u.Replica.Node)
		}
	}
}

// take returns the nodes that were signalled since its last call, or all if there were too many.
func (d *described) take(l *listener, all iter.Seq[string]) iter.Seq[string] {
	d.mu.Lock()
	defer d.mu.Unlock()
	nodes := l.nodes
	if l.nodes = map[string]bool{}; len(nodes) == mostDescribed {
		return all
	}
	return maps.Keys(nodes)
}

// settle says what could not be said before.
func (d *described) settle(ctx context.Context) error {
	d.mu.Lock()
	wanted := d.wanted
	d.mu.Unlock()
	if wanted == nil {
		return nil
	}
	return d.set(ctx, wanted)
}

func (d *described) set(ctx context.Context, metadata []byte) error {
	err := d.values.Set(ctx, metadata)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.wanted = nil; errors.Is(err, engine.ErrJoining) || errors.Is(err, ErrStore) {
		d.wanted = metadata
	}
	return err
}

// describe attaches the metadata, and says this node's first.
func (n *Node) describe() error {
	if err := n.attach(metadataSpace, &n.described.values, SpaceConfig{}); err != nil {
		return err
	}
	if n.cfg.Metadata == nil {
		return nil
	}
	if n.joining != nil {
		n.described.wanted = bytes.Clone(n.cfg.Metadata) // it is said later
		n.tenders.signal()
		return nil
	}
	err := n.described.set(context.Background(), bytes.Clone(n.cfg.Metadata))
	if errors.Is(err, ErrStore) || errors.Is(err, ErrNotDurable) { // the node goes on all the same
		n.tenders.signal()
		return nil
	}
	if err != nil {
		return fmt.Errorf("gossip: Config.Metadata: %w", err)
	}
	return nil
}

// SetMetadata replaces this node's metadata, which other nodes see in [Node.Members]. Metadata is
// opaque to the library; typical uses are a node's role or the address of its service. A nil value
// removes it.
//
// Metadata replicates like any other write. It is limited by [Config.MaxUpdate], and SetMetadata
// returns the same errors as [model.Presence.Set].
func (n *Node) SetMetadata(ctx context.Context, metadata []byte) error {
	if metadata == nil {
		n.described.mu.Lock()
		n.described.wanted = nil
		n.described.mu.Unlock()
		return n.described.values.Delete(ctx)
	}
	return n.described.set(ctx, bytes.Clone(metadata))
}

// withMetadata adds what members say of themselves.
func (n *Node) withMetadata(members []transport.Member) []Member {
	if members == nil {
		return nil
	}
	all := make([]Member, len(members))
	for i, m := range members {
		all[i].Member = m
		all[i].Metadata, _ = n.described.values.Get(m.Name)
	}
	return all
}
