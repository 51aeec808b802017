package shapes

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A shape is one way to write data. Apart from the name, the zero value of each field is that of
// plain keys.
type shape struct {
	name      string
	attach    attachFunc
	history   historyFunc
	batch     int // records per call
	layout    layout
	configure func(*gossip.Config)
	inGroup   bool
	shrink    int    // divides the amount of data, for a shape that would take too long
	paths     []path // the paths that apply, if not all do
}

// plain is the shape with which the others are compared.
var plain = shape{name: "plain"}

// largeLayout has a value that is too large for a packed record.
var largeLayout = layout{key: 20, value: 2380}

// shapes lists the other shapes. The README describes them.
var shapes = []shape{
	{name: "edit-10", batch: 10},
	{name: "edit-300", batch: 300},
	{name: "edit-1000", batch: 1000},
	{name: "edit-2048", batch: 2048},
	{name: "edit-1MB", batch: 415, layout: largeLayout},
	{name: "large-values", layout: largeLayout},
	{name: "long-keys", layout: layout{key: 300, value: 60}},
	{name: "ttl", attach: attachExpiring},
	{name: "overwrites", history: overwrite},
	{name: "deletes", history: deleteHalf},
	{name: "spaces-100", attach: attachSpaces(100)},
	{name: "spaces-990", attach: attachSpaces(990)},
	{name: "writers-500", history: pastWriters(500), paths: []path{joinPath, streamPath, resyncPath, backupPath, restartPath}},
	{name: "quota", attach: attachQuota},
	{name: "watches-1000", attach: attachWatched(1000)},

	{name: "set", attach: attachSet},
	{name: "set-batch", attach: attachSet, batch: 10_000},
	{name: "sets", attach: attachSets},
	{name: "log", attach: attachLog},
	{name: "log-batch", attach: attachLog, batch: 10_000},
	{name: "counters", attach: attachCounters},
	{name: "registers", attach: attachRegisters},
	{name: "presence", attach: attachPresence, paths: memberPaths},
	{name: "list", attach: attachList(false)},
	{name: "list-prepend", attach: attachList(true), history: writeBackward},
	{name: "text", attach: attachText},
	{name: "custom", attach: attachCustom},

	{name: "signed", configure: sign},
	{name: "signed-edit", configure: sign, batch: 2048},
	{name: "signed-singly", configure: sign, history: confirmEach, shrink: 10},
	{name: "sealed", attach: attachSealed},
	{name: "group", inGroup: true},
	{name: "compressed", configure: compress, paths: memberPaths},
}

// memberPaths are the paths that use the connections between running members.
var memberPaths = []path{writePath, joinPath}

// findShape returns the named shape, with its defaults filled in.
func findShape(name string) (shape, error) {
	all := append([]shape{plain}, shapes...)
	at := slices.IndexFunc(all, func(s shape) bool { return s.name == name })
	if at < 0 {
		return shape{}, fmt.Errorf("unknown shape %q", name)
	}

	s := all[at]
	s.batch = cmp.Or(s.batch, 1)
	s.shrink = cmp.Or(s.shrink, 1)
	s.layout = cmp.Or(s.layout, plainLayout)
	if s.attach == nil {
		s.attach = attachMap
	}
	if s.history == nil {
		s.history = writeOnce
	}
	return s, nil
}

func (s shape) has(p path) bool { return s.paths == nil || slices.Contains(s.paths, p) }

// signingKey is shared by all nodes, which does not change the cost of a signature.
var signingKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func sign(cfg *gossip.Config) {
	public := signingKey.Public().(ed25519.PublicKey)
	cfg.Sign = signing.Key(signingKey)
	cfg.Verify = func(_ string, message, signature []byte) error {
		if !ed25519.Verify(public, message, signature) {
			return signing.ErrSignature
		}
		return nil
	}
}

func compress(cfg *gossip.Config) { cfg.CompressAbove = 16 << 10 }

// A historyFunc writes the records on a node. It returns those that remain, and how often it has
// written or deleted a record.
type historyFunc func(ctx context.Context, s shape, n *node, records []record) (kept []record, writes int, err error)

func writeOnce(ctx context.Context, s shape, n *node, records []record) ([]record, int, error) {
	for batch := range slices.Chunk(records, s.batch) {
		if err := n.data.put(ctx, batch); err != nil {
			return nil, 0, err
		}
	}
	return records, len(records), nil
}

func writeBackward(ctx context.Context, s shape, n *node, records []record) ([]record, int, error) {
	backward := slices.Clone(records)
	slices.Reverse(backward)
	_, writes, err := writeOnce(ctx, s, n, backward)
	return records, writes, err
}

// confirmEach waits for the peer after each write, so that no two writes share a message or a
// signature.
func confirmEach(ctx context.Context, _ shape, n *node, records []record) ([]record, int, error) {
	for one := range slices.Chunk(records, 1) {
		if err := n.data.put(ctx, one); err != nil {
			return nil, 0, err
		}
		if err := n.Confirm(ctx, gossip.Live); err != nil {
			return nil, 0, err
		}
	}
	return records, len(records), nil
}

// overwrite writes each key, and then makes as many writes to random keys. The log is left with
// gaps.
func overwrite(ctx context.Context, s shape, n *node, records []record) ([]record, int, error) {
	if _, _, err := writeOnce(ctx, s, n, records); err != nil {
		return nil, 0, err
	}

	kept := slices.Clone(records)
	rng := rand.New(rand.NewPCG(1, 0))
	for _, source := range records {
		at := rng.IntN(len(kept))
		kept[at].text = kept[at].key() + source.value()
		if err := n.data.put(ctx, kept[at:at+1]); err != nil {
			return nil, 0, err
		}
	}
	return kept, 2 * len(records), nil
}

// deleteHalf writes each key, and then deletes every other one.
func deleteHalf(ctx context.Context, s shape, n *node, records []record) ([]record, int, error) {
	if _, _, err := writeOnce(ctx, s, n, records); err != nil {
		return nil, 0, err
	}
	kept, err := n.data.thin(ctx, records, 2)
	return kept, 2*len(records) - len(kept), err
}

// pastWriters divides the records among short-lived nodes, each of which passes them on over a
// stream, and is then retired.
func pastWriters(count int) historyFunc {
	return func(ctx context.Context, s shape, n *node, records []record) ([]record, int, error) {
		for share := range slices.Chunk(records, max(1, len(records)/count)) {
			if err := writeElsewhere(ctx, s, n, share); err != nil {
				return nil, 0, err
			}
		}
		return records, len(records), nil
	}
}

func writeElsewhere(ctx context.Context, s shape, to *node, records []record) (err error) {
	name := fmt.Sprint("past", records[0].number)
	endpoint, err := memnet.New(memnet.Config{}).Join(name)
	if err != nil {
		return err
	}
	writer, err := start(ctx, s, gossip.Config{Name: name, Transport: endpoint})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, writer.close()) }()

	if _, _, err := writeOnce(ctx, s, writer, records); err != nil {
		return err
	}
	if err := stream(ctx, writer, to, gossip.SyncConfig{WriteOnly: true}, gossip.SyncConfig{ReadOnly: true}); err != nil {
		return err
	}
	return to.Retire(ctx, name)
}
