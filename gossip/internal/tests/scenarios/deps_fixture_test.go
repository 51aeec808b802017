//go:build long || race

package scenarios

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// opLog is an operation-based model that records which operations came before their dependencies.
type opLog struct {
	host    model.Host
	applied map[clock.Dot]bool
	heads   map[string]clock.Dot // the latest operation of each node
	last    clock.Dot
	early   []clock.Dot
}

func attachOpLog(t *testing.T, n *gossip.Node) *opLog {
	t.Helper()
	l := &opLog{applied: map[clock.Dot]bool{}, heads: map[string]clock.Dot{}}
	fixture.Must(t, n.Attach("ops", l))
	return l
}

func (l *opLog) Bind(host model.Host) error {
	l.host = host
	return nil
}

func (l *opLog) Supersedes(_, _ *model.Update) bool { return false }

func (l *opLog) Discard(u *model.Update) { delete(l.applied, u.Dot) }

func (l *opLog) Apply(u *model.Update) model.Effect {
	if slices.ContainsFunc(u.Deps.All(), func(d clock.Dot) bool { return !l.applied[d] }) {
		l.early = append(l.early, u.Dot)
	}
	l.applied[u.Dot] = true
	l.heads[u.Replica.Node] = u.Dot
	l.last = u.Dot
	return model.Effect{}
}

// A depsRule chooses the dependencies of a log's next operation.
type depsRule func(*opLog) []clock.Dot

func onHeads(l *opLog) []clock.Dot { return slices.Collect(maps.Values(l.heads)) }

func onLast(l *opLog) []clock.Dot {
	if len(l.applied) == 0 {
		return nil
	}
	return []clock.Dot{l.last}
}

func onLastRarely(l *opLog) []clock.Dot {
	if len(l.applied)%13 != 0 {
		return nil
	}
	return onLast(l)
}

// writeInTurns writes operations of the given size, one log after another.
func writeInTurns(t *testing.T, logs []*opLog, count, size int, rule depsRule) {
	t.Helper()
	for i := range count {
		l := logs[i%len(logs)]
		fixture.Must(t, l.host.Write(context.Background(), true, func(tx *model.Tx) error {
			tx.Put(model.Draft{Key: fmt.Append(nil, len(l.applied)), Value: make([]byte, size), Deps: rule(l)})
			return nil
		}))
		time.Sleep(10 * time.Millisecond)
	}
}

// wantInOrder waits for a number of operations, and checks that each came after its dependencies.
func (l *opLog) wantInOrder(t *testing.T, count int) {
	t.Helper()
	fixture.Eventually(t, time.Minute, fmt.Sprint(count, " operations"), func() bool {
		defer l.host.RUnlock(l.host.RLock())
		return len(l.applied) == count
	})

	defer l.host.RUnlock(l.host.RLock())
	if len(l.early) > 0 {
		t.Errorf("%d of %d operations came before a dependency, first %v", len(l.early), count, l.early[0])
	}
}
