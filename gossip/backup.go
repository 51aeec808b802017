package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
)

// backup collects the changes that are made while a backup is written, until they are written, too.
type backup struct {
	mu   sync.Mutex
	some []byte
	lost bool // there were more than backupMost bytes
}

// backupMost is how many bytes of changes may wait until they are written to a backup.
const backupMost = 64 << 20

func (b *backup) note(changes []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lost = b.lost || len(b.some)+len(changes) > backupMost; b.lost {
		b.some = nil
	} else {
		b.some = append(b.some, changes...)
	}
}

// take returns the changes since the last call.
func (b *backup) take() ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lost {
		return nil, fmt.Errorf("the destination is too slow: more than %d bytes of concurrent changes are waiting; use a faster destination, or retry under less write load", backupMost)
	}
	some := b.some
	b.some = nil
	return some, nil
}

// Backup writes a consistent snapshot of the node's state to w, for use with [Restore] or
// [OpenBackup]. Reads, writes, and gossip continue while it runs, and the snapshot holds the state
// as of just before Backup returns. Backup requires [Config.Dir]; for a node without it, use
// [Node.Sync] with [SyncConfig.WriteOnly].
//
// Backup first waits for [Node.Synced], so that a node that has not caught up cannot produce a
// backup that only looks complete.
//
// Backup fails if the context ends, if the node closes ([ErrClosed]), if w returns an error, or if
// w is so slow that more than 64 MiB of concurrent changes accumulate. The output is then
// incomplete, and Restore rejects it.
func (n *Node) Backup(ctx context.Context, w io.Writer) error {
	if n.store == nil {
		return errors.New("gossip: backup: Config.Dir is not set; to back up an in-memory node, call Sync with SyncConfig.WriteOnly")
	}
	if err := n.refusal(); err != nil {
		return err
	}
	if err := n.Synced(ctx); err != nil {
		return fmt.Errorf("gossip: backup: the node has not caught up with its cluster: %w", err)
	}
	if err := n.store.backup(ctx, w); err != nil {
		return fmt.Errorf("gossip: backup: %w", err)
	}
	return nil
}

// record switches the recording of changes on or off for a node without a store, if due. A node with a
// store always records them. Node.order is held.
func (p *persistence) record(due, on bool) {
	if p.disk != nil || !due {
		return
	}
	p.node.mu.Lock()
	defer p.node.mu.Unlock()
	p.node.engine.Record(on)
}

func (p *persistence) backup(ctx context.Context, w io.Writer) error {
	var changes backup
	p.node.order.Lock()
	p.backups = append(p.backups, &changes)
	p.record(len(p.backups) == 1, true)
	p.node.order.Unlock()
	end := func() {
		p.node.order.Lock()
		defer p.node.order.Unlock()
		before := len(p.backups)
		p.backups = slices.DeleteFunc(p.backups, func(b *backup) bool { return b == &changes })
		p.record(before == 1 && len(p.backups) == 0, false)
	}
	defer end()

	out, err := store.NewBackup(w, store.Config{Rand: rand.Uint64, Release: release()})
	if err != nil {
		return err
	}
	flush := func() error {
		some, err := changes.take()
		if err == nil {
			some, err = proveAll(p.node, some)
		}
		if err != nil {
			return err
		}
		return out.Add(some)
	}
	p.state(func(part []byte) bool {
		if err = errors.Join(ctx.Err(), p.node.Err()); err == nil {
			part, err = proveAll(p.node, part)
		}
		if err == nil {
			err = out.Add(part)
		}
		if err == nil {
			err = flush()
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	end()
	if err := flush(); err != nil {
		return err
	}
	return out.End()
}

// Restore reads a backup and writes it to cfg.Dir, creating the directory if necessary. A later
// call to [Start] with the same configuration loads it. The node name and cluster name may differ
// from those in the backup. If Restore fails, it leaves the directory as it was and can be retried.
//
// Call Restore once, not on every start: it returns [ErrExists] if the directory already holds a
// state. It returns [ErrDamaged] if the backup is damaged or incomplete.
//
// If the restored node joins a running cluster, it catches up as if it had been offline since the
// backup, so keys that were deleted in the meantime are deleted on this node too. To return to the
// old state, start a new cluster from the backup, either with a different [Config.Cluster] or
// without any of the old nodes. To copy old values into a running cluster, use [OpenBackup].
func Restore(ctx context.Context, cfg Config, from io.Reader) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	if cfg.Dir == "" {
		return errors.New("gossip: restore: Config.Dir is not set")
	}
	cfg = cfg.withDefaults()
	var encoder record.Encoder
	var moved bool // to another cluster: hashes are different there
	err := disk.Restore(cfg.Dir, store.Config{Release: release()}, from, func(records []byte) ([]byte, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		var changed []byte
		err := record.Decode(records, func(c *record.Changes) error {
			c.Members, c.Former = nil, nil // the restored node may start among other nodes
			if c.Owner != nil {
				moved = c.Owner.Cluster != cfg.Cluster
				c.Owner = &record.Owner{Cluster: cfg.Cluster, Node: cfg.Name}
			}
			if moved {
				c.Check = nil
				for _, u := range c.Came {
					u.SetValue(u.Value, 0) // it proves nothing there
				}
			}
			changed = encoder.Append(changed, c)
			return nil
		})
		return changed, err
	})
	if errors.Is(err, ErrExists) {
		err = fmt.Errorf("%w; call Start to use the existing state, or restore into an empty directory", err)
	}
	if err != nil {
		return fmt.Errorf("gossip: restore to %s: %w", cfg.Dir, err)
	}
	return nil
}
