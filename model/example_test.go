package model_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

func ExampleMap() {
	var colors model.Map[string]
	testhost.Attach(&colors) // in a real program: node.Attach("colors", &colors)

	ctx := context.Background()
	_ = colors.Set(ctx, "sky", "blue")
	_ = colors.Set(ctx, "grass", "green")
	_ = colors.Set(ctx, "sky", "gray")
	_ = colors.Delete(ctx, "grass")

	v, ok := colors.Get("sky")
	fmt.Println(v, ok, colors.Len())
	// Output: gray true 1
}

func ExampleMap_Update() {
	var visits model.Map[int]
	testhost.Attach(&visits)

	ctx := context.Background()
	for range 3 {
		_ = visits.Update(ctx, "home", func(n int, _ bool) int { return n + 1 })
	}
	fmt.Println(visits.Get("home"))
	// Output: 3 true
}

// A watch waits for changes until the loop exits or its context is done.
func ExampleMap_Watch() {
	var colors model.Map[string]
	testhost.Attach(&colors)

	ctx := context.Background()
	_ = colors.Set(ctx, "sky", "blue")
	_ = colors.Set(ctx, "grass", "green")

	for c := range colors.Watch(ctx, model.WatchConfig{State: true}) {
		if c.Deleted {
			fmt.Println(c.Key, "is gone, it was", c.Old)
			break
		}
		fmt.Println(c.Key, "is", c.Value)
		if !c.More { // the initial state is complete; now make a change
			_ = colors.Delete(ctx, "grass")
		}
	}
	// Output:
	// grass is green
	// sky is blue
	// grass is gone, it was green
}

func ExampleMap_Prefix() {
	type user struct{ Mail string }
	var m model.Map[user]
	testhost.Attach(&m)

	ctx := context.Background()
	_ = m.Set(ctx, "user/bob", user{"bob@example.org"})
	_ = m.Set(ctx, "user/amy", user{"amy@example.org"})
	_ = m.Set(ctx, "team/red", user{"red@example.org"})

	for key, u := range m.Prefix("user/") {
		fmt.Println(key, u.Mail)
	}
	// Output:
	// user/amy amy@example.org
	// user/bob bob@example.org
}

func ExampleCounter() {
	var hits model.Counter
	testhost.Attach(&hits) // in a real program: node.Attach("hits", &hits)

	ctx := context.Background()
	_ = hits.Add(ctx, "/home", 1)
	_ = hits.Add(ctx, "/home", 2)
	_ = hits.Add(ctx, "/about", 1)
	_ = hits.Reset(ctx, "/about")

	for name, n := range hits.All() {
		fmt.Println(name, n)
	}
	// Output:
	// /about 0
	// /home 3
}

func ExampleSet() {
	var carts model.Set[string]
	testhost.Attach(&carts)

	ctx := context.Background()
	_ = carts.Add(ctx, "amy", "tea", "rice")
	_ = carts.Add(ctx, "bob", "salt")
	_ = carts.Remove(ctx, "amy", "tea")

	for item := range carts.All("amy") {
		fmt.Println(item)
	}
	fmt.Println(carts.Contains("amy", "tea"), carts.Len("bob"))
	// Output:
	// rice
	// false 1
}

// Two nodes set a register concurrently. Both values are kept until Resolve merges them.
// Two nodes change a value concurrently, and neither change is lost. The value is a sorted list, and
// its merge function is the union.
func ExampleRegister_Update() {
	var here, there model.Register[[]string]
	a, b := testhost.Attach(&here), testhost.Attach(&there)
	b.Replica.Node = "b"

	union := func(lists ...[]string) []string {
		all := slices.Concat(lists...)
		slices.Sort(all)
		return slices.Compact(all)
	}
	add := func(r *model.Register[[]string], item string) {
		_ = r.Update(context.Background(), "cart", func(carts [][]string) []string {
			return union(append(carts, []string{item})...)
		})
	}

	add(&here, "tea")
	add(&there, "milk")
	a.Receive(b.Log[0]) // in a real program, the nodes deliver updates
	fmt.Println(len(here.Values("cart")), "siblings")

	add(&here, "honey")
	fmt.Println(here.Get("cart"))
	// Output:
	// 2 siblings
	// [honey milk tea] true
}

func ExampleRegister_DeleteIf() {
	var drafts model.Register[string]
	testhost.Attach(&drafts)

	ctx := context.Background()
	discard := func(published string) error {
		return drafts.DeleteIf(ctx, "title", func(titles []string) error {
			if !slices.Equal(titles, []string{published}) {
				return errors.New("the draft has unpublished changes")
			}
			return nil
		})
	}
	_ = drafts.Set(ctx, "title", "On gossip")
	fmt.Println(discard("On rumors"))
	fmt.Println(discard("On gossip"))
	fmt.Println(drafts.Len())
	// Output:
	// the draft has unpublished changes
	// <nil>
	// 0
}

func ExampleRegister_Resolve() {
	var here, present model.Register[string]
	a, b := testhost.Attach(&here), testhost.Attach(&present)
	b.Replica.Node = "b"

	ctx := context.Background()
	_ = here.Set(ctx, "title", "On gossip")
	_ = present.Set(ctx, "title", "On rumors")
	a.Receive(b.Log[0]) // in a real program, the nodes deliver updates

	for _, s := range here.Values("title") {
		fmt.Println(s.Replica.Node, s.Value)
	}
	_ = here.Resolve(ctx, "title", func(titles []string) string {
		slices.Sort(titles)
		return strings.Join(titles, " / ")
	})
	fmt.Println(here.Get("title"))
	// Output:
	// b On rumors
	// a On gossip
	// On gossip / On rumors true
}

func ExampleLog() {
	var audit model.Log[string]
	testhost.Attach(&audit)

	ctx := context.Background()
	_ = audit.Append(ctx, "amy came", "amy went")
	_ = audit.Append(ctx, "bob came")
	_ = audit.Truncate(ctx, 2)

	for e := range audit.All() {
		fmt.Println(e.Replica.Node, e.Version, e.Value)
	}
	// Output:
	// a 2 amy went
	// a 3 bob came
}

func ExamplePresence() {
	type role struct{ Name, Zone string }
	var roles model.Presence[role]
	testhost.Attach(&roles) // as node a

	ctx := context.Background()
	_ = roles.Set(ctx, role{"web", "north"})
	_ = roles.Set(ctx, role{"web", "south"})

	for node, r := range roles.All() {
		fmt.Println(node, r.Name, r.Zone)
	}
	// Output: a web south
}

func ExampleList() {
	var tasks model.List[string]
	testhost.Attach(&tasks) // in a real program: node.Attach("tasks", &tasks)

	ctx := context.Background()
	_ = tasks.Append(ctx, "today", "cook", "eat", "shop")
	_ = tasks.Move(ctx, "today", 2, 0)
	_ = tasks.Replace(ctx, "today", 2, 1, "eat out")
	_ = tasks.Remove(ctx, "today", 1, 1)

	for i, task := range tasks.All("today") {
		fmt.Println(i, task)
	}
	// Output:
	// 0 shop
	// 1 eat out
}

// Two nodes edit the same text concurrently, and a cursor keeps its place.
func ExampleText() {
	var here, present model.Text
	a, b := testhost.Attach(&here), testhost.Attach(&present)
	b.Replica.Node = "b"

	ctx := context.Background()
	_ = here.Insert(ctx, "note", 0, "buy tea")
	b.Receive(a.Log[0]) // in a real program, the nodes deliver updates

	cursor := here.Cursor("note", 4) // before "tea"
	_ = here.Insert(ctx, "note", 7, " and rice")
	_ = present.Replace(ctx, "note", 0, 3, "do not buy")
	for _, u := range b.Log[1:] {
		a.Receive(u)
	}
	fmt.Println(here.Get("note"))
	fmt.Println(here.Slice("note", here.Index("note", cursor), 3))
	// Output:
	// do not buy tea and rice
	// tea
}
