//go:build system

package alerts

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A ledger records the confirmed writes and deletes of one map. Each key is written once, and
// deleted at most once.
type ledger struct {
	mu     sync.Mutex
	keys   int
	exists map[string]bool // omits the keys whose latest change was not confirmed

	// copies are the maps to audit, besides those of the clusters that use this ledger.
	copies map[string]*model.Map[string]
}

func (w *world) newLedger() *ledger {
	l := &ledger{exists: map[string]bool{}, copies: map[string]*model.Map[string]{}}
	w.ledgers = append(w.ledgers, l)
	return l
}

func (l *ledger) newKey() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys++
	return fmt.Sprint("key/", l.keys)
}

// change writes or deletes a key, and records that if a majority confirms it.
func (l *ledger) change(ctx context.Context, node *gossip.Node, m *model.Map[string], key string, exists bool) error {
	l.mu.Lock()
	delete(l.exists, key)
	l.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var err error
	if exists {
		err = m.Set(ctx, key, "value")
	} else {
		err = m.Delete(ctx, key)
	}
	if err != nil {
		return err
	}
	if err := node.Confirm(ctx, gossip.Majority); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.exists[key] = exists
	return nil
}

// churn writes two keys, and deletes one of them.
func (l *ledger) churn(ctx context.Context, node *gossip.Node, m *model.Map[string]) error {
	kept, deleted := l.newKey(), l.newKey()
	if err := l.change(ctx, node, m, kept, true); err != nil {
		return err
	}
	if err := l.change(ctx, node, m, deleted, true); err != nil {
		return err
	}
	return l.change(ctx, node, m, deleted, false)
}

// serve makes a node write and delete keys from time to time. Those calls may fail during a fault.
func (c *cluster) serve(name string, pause time.Duration) (stop func()) {
	return c.world.every(pause, func(ctx context.Context) {
		p := c.process(name)
		c.data.churn(ctx, p.node, &p.data)
	})
}

// serveSessions makes a node write values that expire after a minute. Within minutes, they outweigh
// the live data by more than Config.DeadMargin, unless they are collected.
func (c *cluster) serveSessions(name string) (stop func()) {
	session := strings.Repeat("s", 50_000)
	return c.world.every(5*time.Second, func(ctx context.Context) {
		if err := c.process(name).data.SetTTL(ctx, c.data.newKey(), session, time.Minute); err != nil && ctx.Err() == nil {
			c.world.t.Errorf("%s cannot write a session: %v", name, err)
		}
	})
}

// overrule makes a node that is out of contact write a key, which a member then deletes. The key
// comes back if the cluster stops waiting for that node.
func (c *cluster) overrule(absent *process, member string) {
	w := c.world
	w.t.Helper()
	key := c.data.newKey()
	w.must(absent.data.Set(w.ctx, key, "unsent"))
	time.Sleep(time.Minute)

	p := c.process(member)
	w.must(c.data.change(w.ctx, p.node, &p.data, key, false))
}

// audit stops the background work, and checks the data of all running nodes against the ledgers.
func (w *world) audit() {
	w.t.Helper()
	w.cancel()
	w.tasks.Wait()
	time.Sleep(10 * time.Second)

	for _, c := range w.clusters {
		for _, p := range c.running() {
			c.data.copies[p.cfg.Name] = &p.data
		}
	}
	checked := 0
	for _, l := range w.ledgers {
		for name, m := range l.copies {
			for key, want := range l.exists {
				if _, got := m.Get(key); got != want {
					w.t.Errorf("%s has %s: %t, want %t, as was confirmed", name, key, got, want)
				}
				checked++
			}
		}
	}
	if checked == 0 {
		w.t.Error("no write was confirmed")
	}
}
