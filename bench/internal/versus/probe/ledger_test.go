//go:build long

package probe

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// The check notices every way in which a node's data can differ from the ledger.
func TestCheck(t *testing.T) {
	keys := newKeys(0, 2)
	live, deleted := keys.at(0), keys.at(1)
	stores := map[string]func() store{"flags": newFlagStore, "strings": newStringStore, "presence": newPresenceStore}
	faults := map[string]func(store) error{
		"lost":    func(s store) error { return s.delete(ctx, live) },
		"stale":   func(s store) error { return s.put(live, 1, 0) },
		"revived": func(s store) error { return s.put(deleted, 3, 0) },
	}
	for kind, newStore := range stores {
		for name, inject := range faults {
			t.Run(kind+"/"+name, func(t *testing.T) {
				node, err := startVirtual(memnet.New(memnet.Config{}), nodeName(0))
				if err != nil {
					t.Fatal(err)
				}
				defer node.Close()

				s := newStore()
				l := newLedger(keys.len())
				l.stores = []store{s}
				err = errors.Join(
					node.Attach(space, s.handle),
					l.put(0, 0, 0),
					l.put(0, 0, 0),
					l.put(0, 1, 0),
					l.delete(0, 1),
					l.check(),
					inject(s),
				)
				if err != nil {
					t.Fatal(err)
				}
				if l.check() == nil {
					t.Error("check = nil, want an error")
				}
			})
		}
	}
}

// A release that cannot keep up gets no result, because it would cover a longer time.
func TestOverrun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := meter{network: memnet.New(memnet.Config{})}
		r, err := m.measure(2, func(int) error {
			time.Sleep(Period)
			return nil
		})
		if err == nil {
			t.Errorf("measure = %v, want an error", r)
		}
	})
}
