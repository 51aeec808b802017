package gossip_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// What an Edit writes shows at once on other nodes, in their watches and in what they read: over
// links, and in rounds, small and large.
func TestEditShowsAsAWhole(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		keys   int
		value  int // bytes
		change func(i int, cfg *gossip.Config)
	}{
		{"links", 20, 10, nil},
		{"links, more than most messages have", 20, 10_000, nil},
		{"rounds", 20, 10, func(_ int, cfg *gossip.Config) { cfg.RoundsOnly, cfg.Interval = true, 20*time.Millisecond }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			writer, others := startThree(t, tt.change)
			keys := make([]string, tt.keys)
			for i := range keys {
				keys[i] = fmt.Sprint("k", i)
			}
			last := strings.Repeat("x", tt.value) + "last"
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			var readers sync.WaitGroup
			for _, m := range others {
				readers.Go(func() { readWhole(ctx, t, m, keys, last) })
				readers.Go(func() { watchWhole(ctx, t, m, keys, last) })
			}
			for i := range 101 {
				value := strings.Repeat("x", tt.value) + fmt.Sprint(i)
				if i == 100 {
					value = last
				}
				err := writer.Edit(t.Context(), func(e *model.MapEdit[string]) error {
					for _, key := range keys {
						if err := e.Set(key, value); err != nil {
							return err
						}
					}
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			readers.Wait()
		})
	}
}

// startThree returns the map of a node, and those of two others.
func startThree(t *testing.T, change func(i int, cfg *gossip.Config)) (*model.Map[string], []*model.Map[string]) {
	var all []*model.Map[string]
	var join []string
	for i := range 3 {
		cfg := gossip.Config{Name: fmt.Sprint("n", i), Join: join}
		if change != nil {
			change(i, &cfg)
		}
		node, m := start(t, cfg)
		join, all = []string{node.Status().Addr}, append(all, m)
	}
	return all[0], all[1:]
}

// readWhole reads keys until they have the last value: they always have the same.
func readWhole(ctx context.Context, t *testing.T, m *model.Map[string], keys []string, last string) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Microsecond) { // sample often, to catch a partial edit
		all := m.GetAll(keys...)
		if len(all) == 0 {
			continue
		}
		for _, key := range keys {
			if all[key] != all[keys[0]] {
				t.Errorf("%s is …%s, %s …%s", keys[0], tail(all[keys[0]]), key, tail(all[key]))
				return
			}
		}
		if all[keys[0]] == last {
			return
		}
	}
	t.Error("the last value has not come")
}

// watchWhole watches keys until they have the last value: they have the same at each moment.
func watchWhole(ctx context.Context, t *testing.T, m *model.Map[string], keys []string, last string) {
	now := map[string]string{}
	for c := range m.Watch(ctx, model.WatchConfig{State: true}) {
		if now[c.Key] = c.Value; c.More {
			continue
		}
		for _, key := range keys {
			if now[key] != now[keys[0]] {
				t.Errorf("a watch shows …%s for %s, …%s for %s", tail(now[keys[0]]), keys[0], tail(now[key]), key)
				return
			}
		}
		if now[keys[0]] == last {
			return
		}
	}
	t.Error("a watch has not shown the last value")
}

func tail(s string) string { return s[max(0, len(s)-4):] }
