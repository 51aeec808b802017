//go:build long || race

package gossip_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A quantity keeps its amount in a field that only its JSON methods store.
type quantity struct {
	Unit   string
	amount int
}

func (q quantity) MarshalJSON() ([]byte, error)  { return json.Marshal(q.amount) }
func (q *quantity) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &q.amount) }

func TestEveryTypeRejectsValueThatWouldBeLost(t *testing.T) {
	type pod struct{ Memory quantity }
	bubble.Test(t, func(t *testing.T) {
		var (
			m        model.Map[pod]
			set      model.Set[pod]
			register model.Register[pod]
			log      model.Log[pod]
			list     model.List[pod]
			presence model.Presence[pod]
			owned    model.PresenceMap[pod]
		)
		node := gossiptest.Start(t, "a").Node("a")
		err := errors.Join(
			node.Attach("map", &m), node.Attach("set", &set), node.Attach("register", &register),
			node.Attach("log", &log), node.Attach("list", &list), node.Attach("presence", &presence),
			node.Attach("owned", &owned),
		)
		if err != nil {
			t.Fatal(err)
		}

		ctx, web := t.Context(), pod{quantity{"Mi", 512}}
		for call, err := range map[string]error{
			"Map.Set":         m.Set(ctx, "k", web),
			"Map.Edit":        m.Edit(ctx, func(e *model.MapEdit[pod]) error { return e.Set("k", web) }),
			"Set.Add":         set.Add(ctx, "k", web),
			"Register.Set":    register.Set(ctx, "k", web),
			"Log.Append":      log.Append(ctx, web),
			"List.Insert":     list.Insert(ctx, "k", 0, web),
			"Presence.Set":    presence.Set(ctx, web),
			"PresenceMap.Set": owned.Set(ctx, "k", web),
		} {
			for _, want := range []string{"pod: field Memory", "quantity", "set a Codec"} {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%s = %v, want an error with %q", call, err, want)
				}
			}
		}
	})
}
