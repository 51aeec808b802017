//go:build long

package scenarios

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// debugFill attaches each data type under its own name, and writes the value to each key. For each
// space, it returns a new model that embeds the same type, which the page reads only through List.
func debugFill(t *testing.T, n *gossip.Node, keys []string, value string) map[string]model.Handle {
	var (
		values   model.Map[string]
		register model.Register[string]
		counter  model.Counter
		set      model.Set[string]
		list     model.List[string]
		text     model.Text
		log      model.Log[string]
		presence model.Presence[string]
		services model.PresenceMap[string]
		jsMap    original.Map[string]
		doc      original.Doc
		events   original.Events
	)
	for _, m := range []model.Handle{
		&values, &register, &counter, &set, &list, &text, &log, &presence, &services, &jsMap, &doc, &events,
	} {
		must(t, n.Attach(m.(model.Typed).Type(), m))
	}

	ctx := t.Context()
	must(t, presence.Set(ctx, value))
	for _, key := range keys {
		must(t,
			values.Set(ctx, key, value), register.Set(ctx, key, value), counter.Add(ctx, key, 1),
			set.Add(ctx, key, value), set.Add(ctx, "long", key),
			list.Append(ctx, key, value), list.Append(ctx, "long", key),
			text.Insert(ctx, key, 0, value), log.Append(ctx, value), services.Set(ctx, key, value),
			jsMap.Set(ctx, key, value), doc.Set(ctx, key, original.Row{"v": value}), events.Emit(ctx, key, value),
		)
	}
	gone := keys[0]
	must(t, values.Delete(ctx, gone), register.Delete(ctx, gone), services.Delete(ctx, gone))
	must(t, set.Delete(ctx, gone), list.Delete(ctx, gone), jsMap.Delete(ctx, gone), doc.Delete(ctx, gone))

	return map[string]model.Handle{
		values.Type():   new(struct{ model.Map[string] }),
		register.Type(): new(struct{ model.Register[string] }),
		counter.Type():  new(struct{ model.Counter }),
		set.Type():      new(struct{ model.Set[string] }),
		list.Type():     new(struct{ debugList }),
		text.Type():     new(struct{ model.Text }),
		log.Type():      new(struct{ model.Log[string] }),
		presence.Type(): new(struct{ model.Presence[string] }),
		services.Type(): new(struct{ model.PresenceMap[string] }),
		jsMap.Type():    new(struct{ original.Map[string] }),
		doc.Type():      new(struct{ original.Doc }),
		events.Type():   new(struct{ original.Events }),
	}
}

// debugList can be embedded without hiding the method List.
type debugList = model.List[string]

func debugKeys(count int) (keys []string) {
	for i := range count {
		keys = append(keys, nodeKey(i))
	}
	return keys
}

// The cost of a request depends on what it shows.
func TestDebugCrowds(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, checkDebugCrowds)
}

func checkDebugCrowds(t *testing.T) {
	c := gossiptest.Start(t, "a")
	page := debug.Handler(c.Node("a"))
	paths := []string{"/status", "/members", "/nodes", "/explain?space=map&key=k", "/spaces/list?prefix=long&cut=50"}
	for space := range debugFill(t, c.Node("a"), debugKeys(nodeItems()), "value") {
		if space == "original-events" {
			continue // it must parse the name of every event
		}
		paths = append(paths, "/spaces/"+space+"?writers=true&prefix="+nodeKey(1))
		if !strings.HasPrefix(space, "original") { // those types keep no order
			paths = append(paths, "/spaces/"+space+"?writers=true&limit=3")
		}
	}

	settle()
	for _, path := range paths {
		get := func(int) error { return debugWant(page, path, "{") }
		nodeCrowd(t, c, path, 1, get) // sorts the keys
		all := nodeCrowd(t, c, path, nodeCallers, get)
		if each := all.allocated / nodeCallers; each > 40<<10 {
			t.Errorf("%s: each request allocated %d bytes, want at most 40 KiB", path, each)
		}
	}
}

// The page shows the same entries whether it searches a model or filters the result of List.
func TestDebugPageAgreesWithList(t *testing.T) {
	testutil.SkipIfShort(t)
	c := gossiptest.Start(t, "a", "b")
	a, b := c.Node("a"), c.Node("b")
	keys := append(debugKeys(1100), "w", "w!", "w@", "w@a", "w@a@a", "w@b", "@a")
	spaces := debugFill(t, a, keys, "value")
	for space, m := range spaces {
		must(t, b.Attach(space, m))
	}

	// The page shows an error for a value that a map cannot decode.
	texts := new(struct{ model.Map[string] })
	must(t, a.Attach("mixed", new(model.Map[int])), b.Attach("mixed", texts), texts.Set(t.Context(), "k", "v"))
	c.Agree()
	searched, filtered := debug.Handler(a), debug.Handler(b)
	must(t, debugWant(searched, "/spaces/mixed?prefix=k", `"value":"error: `))

	event := fmt.Sprintf("%v:1", a.Status().Self)
	for space := range spaces {
		for _, prefix := range []string{"", "a", "key/0", "long", "w", "w@", "w@a", "w@a@", "@", "z", event} {
			for _, options := range []string{"limit=1&cut=1", "limit=2&cut=30", "limit=2000"} {
				path := "/spaces/" + space + "?writers=true&" + options + "&prefix=" + url.QueryEscape(prefix)
				if got, want := debugGet(searched, path), debugGet(filtered, path); got != want {
					t.Errorf("GET %s:\ngot  %.300s\nwant %.300s", path, got, want)
				}
			}
		}
	}
}
