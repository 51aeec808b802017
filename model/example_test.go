package model_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startNode starts a node that has no peers, and attaches h to it.
func startNode(name string, h model.Handle) *gossip.Node {
	node, err := gossip.Start(context.Background(), gossip.Config{Name: name, Bind: "127.0.0.1:0"})
	if err == nil {
		err = node.Attach("example", h)
	}
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// copyUpdates gives one node the updates of another. Members of a cluster do this by themselves.
func copyUpdates(to, from *gossip.Node) {
	var dump bytes.Buffer
	err := errors.Join(
		from.Sync(context.Background(), &dump, gossip.SyncConfig{WriteOnly: true}),
		to.Sync(context.Background(), &dump, gossip.SyncConfig{ReadOnly: true}),
	)
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleMap() {
	var colors model.Map[string]
	defer startNode("a", &colors).Close()

	ctx := context.Background()
	_ = colors.Set(ctx, "sky", "blue")
	_ = colors.Set(ctx, "grass", "green")
	_ = colors.Set(ctx, "sky", "gray")
	_ = colors.Delete(ctx, "grass")

	v, ok := colors.Get("sky")
	fmt.Println(v, ok, colors.Len())
	// Output: gray true 1
}

// Update is atomic only on its own node, so this example gives each node its own key. For a value that
// several nodes change, use a Counter or a Register.
func ExampleMap_Update() {
	var peaks model.Map[int]
	defer startNode("a", &peaks).Close()

	ctx := context.Background()
	for _, load := range []int{1, 3, 2} {
		_ = peaks.Update(ctx, "node/a", func(peak int, _ bool) int { return max(peak, load) })
	}
	fmt.Println(peaks.Get("node/a"))
	// Output: 3 true
}

// A watch waits for changes until the loop exits or its context is done.
func ExampleMap_Watch() {
	var colors model.Map[string]
	defer startNode("a", &colors).Close()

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
	defer startNode("a", &m).Close()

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
	defer startNode("a", &hits).Close()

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
	defer startNode("a", &carts).Close()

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

// Two nodes change a value concurrently, and neither change is lost. The value is a sorted list, and
// its merge function is the union.
func ExampleRegister_Update() {
	var here, there model.Register[[]string]
	a, b := startNode("a", &here), startNode("b", &there)
	defer a.Close()
	defer b.Close()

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
	copyUpdates(a, b)
	fmt.Println(len(here.Values("cart")), "siblings")

	add(&here, "honey")
	fmt.Println(here.Get("cart"))
	// Output:
	// 2 siblings
	// [honey milk tea] true
}

func ExampleRegister_DeleteIf() {
	var drafts model.Register[string]
	defer startNode("a", &drafts).Close()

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

// Two nodes set a register concurrently. Both values are kept until Resolve merges them.
func ExampleRegister_Resolve() {
	var here, there model.Register[string]
	a, b := startNode("a", &here), startNode("b", &there)
	defer a.Close()
	defer b.Close()

	ctx := context.Background()
	_ = here.Set(ctx, "title", "On gossip")
	_ = there.Set(ctx, "title", "On rumors")
	copyUpdates(a, b)

	for _, s := range here.Values("title") {
		fmt.Println(s.Replica.Node, s.Value)
	}
	_ = here.Resolve(ctx, "title", func(titles []string) string {
		slices.Sort(titles)
		return strings.Join(titles, " / ")
	})
	fmt.Println(here.Get("title"))
	// Unordered output:
	// b On rumors
	// a On gossip
	// On gossip / On rumors true
}

func ExampleLog() {
	var audit model.Log[string]
	defer startNode("a", &audit).Close()

	ctx := context.Background()
	_ = audit.Append(ctx, "amy came", "amy went")
	_ = audit.Append(ctx, "bob came")
	_ = audit.Truncate(ctx, 2)

	for e := range audit.All() {
		fmt.Println(e.Replica.Node, e.Value)
	}
	// Output:
	// a amy went
	// a bob came
}

func ExamplePresence() {
	type role struct{ Name, Zone string }
	var roles model.Presence[role]
	defer startNode("a", &roles).Close()

	ctx := context.Background()
	_ = roles.Set(ctx, role{"web", "north"})
	_ = roles.Set(ctx, role{"web", "south"})

	for node, r := range roles.All() {
		fmt.Println(node, r.Name, r.Zone)
	}
	// Output: a web south
}

func ExamplePresenceMap() {
	var services model.PresenceMap[string]
	defer startNode("a", &services).Close()

	ctx := context.Background()
	_ = services.Set(ctx, "mail/smtp", "10.0.0.1:25")
	_ = services.Set(ctx, "mail/imap", "10.0.0.1:143")
	_ = services.Set(ctx, "web", "10.0.0.1:80")

	for node, addr := range services.Get("web") {
		fmt.Println(node, addr)
	}
	for entry, addr := range services.Prefix("mail/") {
		fmt.Println(entry.Key, entry.Node, addr)
	}
	// Output:
	// a 10.0.0.1:80
	// mail/imap a 10.0.0.1:143
	// mail/smtp a 10.0.0.1:25
}

func ExampleList() {
	var tasks model.List[string]
	defer startNode("a", &tasks).Close()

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
	var here, there model.Text
	a, b := startNode("a", &here), startNode("b", &there)
	defer a.Close()
	defer b.Close()

	ctx := context.Background()
	_ = here.Insert(ctx, "note", 0, "buy tea")
	copyUpdates(b, a)

	cursor := here.Cursor("note", 4) // before "tea"
	_ = here.Insert(ctx, "note", 7, " and rice")
	_ = there.Replace(ctx, "note", 0, 3, "do not buy")
	copyUpdates(a, b)
	fmt.Println(here.Get("note"))
	fmt.Println(here.Slice("note", here.Index("note", cursor), 3))
	// Output:
	// do not buy tea and rice
	// tea
}
