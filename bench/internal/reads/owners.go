package reads

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// compareOwners calls compare for the choice of one owner among the given number of members.
func compareOwners(ctx context.Context, members int, compare func(callPair) error) (err error) {
	names := numbered("node-%04d", members)
	node, err := startWithStub(ctx, names)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()

	if got := len(node.Owners("", members)); got != members {
		return fmt.Errorf("%d members can own a key, want %d", got, members)
	}

	seed := maphash.MakeSeed()
	return compare(callPair{
		name:    fmt.Sprintf("Owners, 1 of %d members", members),
		library: func(key string) bool { return len(node.Owners(key, 1)) == 1 },
		plain:   func(key string) bool { return plainOwner(seed, names, key) != "" },
	})
}

// plainOwner chooses a name by rendezvous hashing.
func plainOwner(seed maphash.Seed, names []string, key string) (owner string) {
	const mixer = 0x9e3779b97f4a7c15
	keyHash := maphash.String(seed, key)
	var best uint64
	for _, name := range names {
		if score := (maphash.String(seed, name) ^ keyHash) * mixer; score >= best {
			best = score
			owner = name
		}
	}
	return owner
}

// startWithStub starts a node that has the first of the sorted names, and lists them all as alive.
func startWithStub(ctx context.Context, names []string) (*gossip.Node, error) {
	t := &stubTransport{packets: make(chan transport.Packet)}
	for i, name := range names {
		t.members = append(t.members, transport.Member{Name: name, Self: i == 0})
	}
	return gossip.Start(ctx, gossip.Config{Name: names[0], Transport: t, Flow: gossip.FlowOff, Logger: slog.New(slog.DiscardHandler)})
}

// A stubTransport lists fixed members and delivers nothing, so that the members take no CPU time.
type stubTransport struct {
	transport.Defaults

	members []transport.Member
	packets chan transport.Packet
	closing sync.Once
}

func (*stubTransport) Send(string, transport.Channel, []byte) error { return nil }

func (t *stubTransport) Receive() <-chan transport.Packet { return t.packets }

func (t *stubTransport) Members() ([]transport.Member, <-chan struct{}) {
	return slices.Clone(t.members), nil
}

func (t *stubTransport) Close(context.Context) error {
	t.closing.Do(func() { close(t.packets) })
	return nil
}
