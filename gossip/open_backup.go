package gossip

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// OpenBackup loads a backup into memory and returns it as a node with no network. [Node.Status]
// lists its spaces, which you read by attaching models. The caller must close the node. OpenBackup
// returns [ErrDamaged] if the backup is damaged or incomplete.
//
// To recover old values in a running cluster, read them from this node and write them to the
// cluster again. [Restore] cannot do that, because the cluster's later writes and deletes take
// precedence over the restored values.
func OpenBackup(ctx context.Context, from io.Reader) (*Node, error) {
	n, err := openBackup(ctx, Config{Name: "backup", Transport: make(nowhere)}, from)
	if err != nil {
		return nil, fmt.Errorf("gossip: open backup: %w", err)
	}
	return n, nil
}

func openBackup(ctx context.Context, cfg Config, from io.Reader) (*Node, error) {
	cfg = cfg.withDefaults()
	lines := logqueue.New(cfg.Logger)
	n, err := newNode(cfg, lines)
	if err == nil {
		err = loadBackup(ctx, n.engine, from)
	}
	if err == nil {
		err = run(n, cfg.Transport)
	}
	if err != nil {
		lines.Close()
		return nil, err
	}
	return n, nil
}

// loadBackup gives an engine what a backup has, as if it were its own.
func loadBackup(ctx context.Context, e *engine.Engine, from io.Reader) error {
	err := store.ReadBackup(from, func(records []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return record.Decode(records, func(c *record.Changes) error {
			c.Owner, c.Check = nil, nil // they are those of its cluster
			return e.Restore(c)
		})
	})
	if err == nil {
		e.Restored(time.Now())
	}
	return err
}

// nowhere is a network without others. Nothing arrives.
type nowhere chan transport.Packet

var _ transport.Transport = nowhere(nil)

func (t nowhere) Send(string, transport.Channel, []byte) error { return transport.ErrNoPeer }

func (t nowhere) Receive() <-chan transport.Packet { return t }

func (t nowhere) Members() ([]transport.Member, <-chan struct{}) {
	return []transport.Member{{Name: "backup", Self: true}}, nil
}

func (t nowhere) Close(context.Context) error {
	close(t)
	return nil
}
