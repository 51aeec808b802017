//go:build long || race

// CI runs these tests only with the race detector.

package virtual

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A scriptedNode has a space of every type.
type scriptedNode struct {
	*fixture.Node
	counter  model.Counter
	set      model.Set[string]
	register model.Register[string]
	log      model.Log[string]
	list     model.List[string]
	text     model.Text
	presence model.Presence[string]
	services model.PresenceMap[string]
	secrets  *sealed.Map[string]
}

func startScripted(t *testing.T, net *memnet.Network, name string, opts ...fixture.Option) *scriptedNode {
	t.Helper()
	noSync := func(c *gossip.Config) {
		if c.Dir != "" {
			c.Sync = gossip.SyncNever
		}
	}
	p := &scriptedNode{Node: fixture.Start(t, net, name, append(opts, smallWindow, collectSoon, fixture.NoReserve, noSync)...)}
	for _, h := range []model.Handle{&p.counter, &p.set, &p.register, &p.log, &p.list, &p.text, &p.presence, &p.services} {
		fixture.Must(t, p.Attach(h.(model.Typed).Type(), h))
	}
	keys, err := sealed.NewKeyring(bytes.Repeat([]byte("k"), 32))
	fixture.Must(t, err)
	p.secrets, err = sealed.Attach[string](p.Node.Node, "secrets", keys, nil)
	fixture.Must(t, err)
	return p
}

type scriptStep func(p *scriptedNode, key string) error

// A writeScript is the history of one key. Node c writes first, node a writes while c is away, and c writes
// again while it is behind. The result must not depend on how much c has received by then.
type writeScript struct {
	first, missed, behind scriptStep

	read func(p *scriptedNode, key string) string
	want string
}

func inOrder(steps ...scriptStep) scriptStep {
	return func(p *scriptedNode, key string) error {
		for _, step := range steps {
			if err := step(p, key); err != nil {
				return err
			}
		}
		return nil
	}
}

func sortedLetters(parts ...string) string {
	letters := []byte(strings.Join(parts, ""))
	slices.Sort(letters)
	return string(letters)
}

func mapScripts(ctx context.Context) []writeScript {
	set := func(v string) scriptStep {
		return func(p *scriptedNode, key string) error { return p.Map.Set(ctx, key, v) }
	}
	remove := func(p *scriptedNode, key string) error { return p.Map.Delete(ctx, key) }
	force := func(p *scriptedNode, key string) error {
		return p.Map.Edit(ctx, func(e *model.MapEdit[string]) error { return e.SetTTL(key, "x", 0) })
	}
	putBack := func(p *scriptedNode, key string) error {
		return p.Map.Edit(ctx, func(e *model.MapEdit[string]) error {
			if v, ok := e.Get(key); ok {
				return e.Set(key, v)
			}
			return nil
		})
	}
	read := func(p *scriptedNode, key string) string {
		v, _ := p.Map.Get(key)
		return v
	}
	return []writeScript{
		{set("x"), remove, set("x"), read, "x"},
		{remove, set("y"), remove, read, ""},
		{set("x"), set("y"), putBack, read, "y"},
		{set("x"), set("y"), force, read, "x"},
		{set("x"), remove, force, read, "x"},
	}
}

func sealedScripts(ctx context.Context) []writeScript {
	set := func(v string) scriptStep {
		return func(p *scriptedNode, key string) error { return p.secrets.Set(ctx, key, v) }
	}
	force := func(p *scriptedNode, key string) error {
		return p.secrets.Edit(ctx, func(e *sealed.Edit[string]) error { return e.SetTTL(key, "x", 0) })
	}
	putBack := func(p *scriptedNode, key string) error {
		return p.secrets.Edit(ctx, func(e *sealed.Edit[string]) error {
			if v, ok := e.Get(key); ok {
				return e.Set(key, v)
			}
			return nil
		})
	}
	read := func(p *scriptedNode, key string) string {
		v, _, _ := p.secrets.Get(key)
		return v
	}
	return []writeScript{
		{set("x"), set("y"), set("x"), read, "x"},
		{set("x"), set("y"), putBack, read, "y"},
		{set("x"), set("y"), force, read, "x"},
	}
}

func counterScripts(ctx context.Context) []writeScript {
	add := func(n int64) scriptStep {
		return func(p *scriptedNode, key string) error { return p.counter.Add(ctx, key, n) }
	}
	addTTL := func(p *scriptedNode, key string) error { return p.counter.AddTTL(ctx, key, 1, 24*time.Hour) }
	reset := func(p *scriptedNode, key string) error { return p.counter.Reset(ctx, key) }
	remove := func(p *scriptedNode, key string) error { return p.counter.Delete(ctx, key) }
	read := func(p *scriptedNode, key string) string { return fmt.Sprint(p.counter.Value(key)) }
	twoTotals := inOrder(add(10), reset, add(10))
	return []writeScript{
		{twoTotals, reset, add(1), read, "1"},
		{twoTotals, reset, inOrder(add(5), reset, add(1)), read, "1"},
		{add(10), remove, inOrder(add(5), remove, add(1)), read, "1"},
		{addTTL, reset, inOrder(addTTL, addTTL), read, "2"},
	}
}

func setScripts(ctx context.Context) []writeScript {
	add := func(p *scriptedNode, key string) error { return p.set.Add(ctx, key, "x") }
	remove := func(p *scriptedNode, key string) error { return p.set.Remove(ctx, key, "x") }
	read := func(p *scriptedNode, key string) string { return sortedLetters(slices.Collect(p.set.All(key))...) }
	return []writeScript{
		{add, remove, add, read, "x"},
		{add, remove, inOrder(add, remove), read, ""},
	}
}

func registerScripts(ctx context.Context) []writeScript {
	union := func(values []string) string { return string(slices.Compact([]byte(sortedLetters(values...)))) }
	merge := func(v string) scriptStep {
		return func(p *scriptedNode, key string) error {
			return p.register.Update(ctx, key, func(values []string) string { return union(append(values, v)) })
		}
	}
	set := func(p *scriptedNode, key string) error { return p.register.Set(ctx, key, "x") }
	remove := func(p *scriptedNode, key string) error { return p.register.Delete(ctx, key) }
	read := func(p *scriptedNode, key string) string {
		var values []string
		for _, s := range p.register.Values(key) {
			values = append(values, s.Value)
		}
		return union(values)
	}
	return []writeScript{
		{merge("w"), merge("x"), inOrder(merge("y"), merge("z")), read, "wxyz"},
		{set, remove, set, read, "x"},
	}
}

func logScripts(ctx context.Context) []writeScript {
	add := func(v string) scriptStep {
		return func(p *scriptedNode, key string) error { return p.log.Append(ctx, key+v) }
	}
	truncate := func(p *scriptedNode, _ string) error { return p.log.Truncate(ctx, 0) }
	read := func(p *scriptedNode, key string) (events string) {
		for e := range p.log.All() {
			if v, ok := strings.CutPrefix(e.Value, key); ok {
				events += v
			}
		}
		return events
	}
	return []writeScript{{inOrder(add("x"), truncate), add("y"), add("x"), read, "yx"}}
}

func listScripts(ctx context.Context) []writeScript {
	insert := func(elems ...string) scriptStep {
		return func(p *scriptedNode, key string) error { return p.list.Insert(ctx, key, 0, elems...) }
	}
	move := func(p *scriptedNode, key string) error { return p.list.Move(ctx, key, 0, 1) }
	remove := func(p *scriptedNode, key string) error { return p.list.Delete(ctx, key) }
	read := func(p *scriptedNode, key string) string {
		var elems []string
		for _, elem := range p.list.All(key) {
			elems = append(elems, elem)
		}
		return sortedLetters(elems...)
	}
	return []writeScript{
		{insert("w", "x"), remove, insert("y"), read, "y"},
		{insert("w", "x"), move, inOrder(insert("y", "z"), move), read, "wxyz"},
	}
}

func textScripts(ctx context.Context) []writeScript {
	replace := func(n int, text string) scriptStep {
		return func(p *scriptedNode, key string) error { return p.text.Replace(ctx, key, 0, n, text) }
	}
	read := func(p *scriptedNode, key string) string { return sortedLetters(p.text.Get(key)) }
	return []writeScript{
		{replace(0, "vw"), replace(2, "x"), replace(0, "y"), read, "xy"},
		{replace(0, "vw"), replace(1, ""), inOrder(replace(0, "xy"), replace(1, "z")), read, "wyz"},
	}
}

func presenceScripts(ctx context.Context) []writeScript {
	set := func(p *scriptedNode, _ string) error { return p.presence.Set(ctx, "x") }
	read := func(p *scriptedNode, _ string) string {
		v, _ := p.presence.Get("c")
		return v
	}
	return []writeScript{{set, set, set, read, "x"}}
}

func presenceMapScripts(ctx context.Context) []writeScript {
	set := func(v string) scriptStep {
		return func(p *scriptedNode, key string) error { return p.services.Set(ctx, key, v) }
	}
	remove := func(p *scriptedNode, key string) error { return p.services.Delete(ctx, key) }
	read := func(p *scriptedNode, key string) string { return fmt.Sprint(maps.Collect(p.services.Get(key))) }
	return []writeScript{
		{set("x"), remove, set("x"), read, "map[c:x]"},
		{set("x"), set("y"), remove, read, "map[a:y]"},
	}
}

// scriptRounds is the number of keys for each script. A node that is behind writes them at intervals.
const scriptRounds = 16

// eachScript calls f with every script and its key for a round.
func (ab scriptedAbsence) eachScript(ctx context.Context, round int, f func(s writeScript, key string)) {
	for name, scripts := range map[string]func(context.Context) []writeScript{
		"map": mapScripts, "sealed": sealedScripts, "counter": counterScripts, "set": setScripts, "register": registerScripts,
		"log": logScripts, "list": listScripts, "text": textScripts, "presence": presenceScripts, "presencemap": presenceMapScripts,
	} {
		all := scripts(ctx)
		if ab.pruned && (name == "list" || name == "text") {
			all = all[:1] // the others keep an update of c, which prevents pruning
		}
		for i, s := range all {
			f(s, fmt.Sprintf("%s script %d, round %02d", name, i, round))
		}
	}
}

// A scriptedAbsence describes how node c falls behind.
type scriptedAbsence struct {
	long        bool // the majority collects its tombstones meanwhile
	pruned      bool // the majority also prunes the earlier incarnations of c
	partitioned bool // c keeps running along with another node; otherwise it stops
	noDir       bool // c restarts without its state
	oldDir      bool // c restarts from a copy that lacks half of its writes
}

func TestWritesWhileBehind(t *testing.T) {
	for name, absence := range map[string]scriptedAbsence{
		"restart":         {},
		"late restart":    {long: true},
		"empty restart":   {long: true, noDir: true},
		"old directory":   {long: true, oldDir: true},
		"short partition": {partitioned: true},
		"long partition":  {long: true, pruned: true, partitioned: true},
	} {
		t.Run(name, func(t *testing.T) { bubble.Test(t, absence.run) })
	}
}

func (ab scriptedAbsence) run(t *testing.T) {
	ctx := t.Context()
	net := slowNetwork(20 * time.Millisecond)
	majority := []string{"a", "a2", "a3"}
	a := startScripted(t, net, "a")
	collectors := []*fixture.Node{a.Node, startScripted(t, net, "a2").Node, startScripted(t, net, "a3").Node}
	c2 := startScripted(t, net, "c2")
	if !ab.partitioned {
		collectors = append(collectors, c2.Node)
	}
	dir, oldDir := t.TempDir(), t.TempDir()
	c := startScripted(t, net, "c", fixture.Dir(dir))
	for round := range scriptRounds {
		ab.eachScript(ctx, round, func(s writeScript, key string) { fixture.Must(t, s.first(c, key)) })
		if round == scriptRounds/2 {
			fixture.Must(t, c.Leave(ctx))
			fixture.Must(t, os.CopyFS(oldDir, os.DirFS(dir)))
			c = startScripted(t, net, "c", fixture.Dir(dir))
			fixture.Must(t, c.Synced(ctx))
		}
	}
	fixture.Must(t, errors.Join(c.Confirm(ctx, 5), c.Leave(ctx)))

	if ab.partitioned {
		c = startScripted(t, net, "c", fixture.Dir(dir))
		fixture.Must(t, c.Synced(ctx))
		net.Partition(majority)
	}
	for round := scriptRounds - 1; round >= 0; round-- { // so the keys that c writes first arrive last
		ab.eachScript(ctx, round, func(s writeScript, key string) { fixture.Must(t, s.missed(a, key)) })
	}
	fixture.Must(t, a.Confirm(ctx, gossip.Copies(len(collectors))))
	if ab.long {
		fixture.Eventually(t, time.Hour, "the tombstones are collected", fixture.All(collectors, func(p *fixture.Node) bool {
			return !slices.ContainsFunc(p.Status().Spaces, func(s engine.SpaceStatus) bool { return s.Tombstones > 0 })
		}))
	}
	if ab.pruned {
		fixture.Eventually(t, time.Hour, "a prunes c", func() bool { return a.Status().Stats.Vanished >= 2 })
	}

	for _, name := range []string{"c", "c2"} {
		net.SetBandwidth(name, 100_000)
	}
	switch {
	case ab.partitioned:
		net.Heal()
		fixture.Eventually(t, time.Minute, "c learns that it is behind", func() bool {
			s := c.Status()
			return !s.Clean || s.CatchUp.Want > 0
		})
	case ab.noDir:
		c = startScripted(t, net, "c")
	case ab.oldDir:
		c = startScripted(t, net, "c", fixture.Dir(oldDir))
	default:
		c = startScripted(t, net, "c", fixture.Dir(dir))
	}
	for round := range scriptRounds {
		ab.eachScript(ctx, round, func(s writeScript, key string) { fixture.Must(t, s.behind(c, key)) })
		time.Sleep(250 * time.Millisecond)
	}
	for _, name := range []string{"c", "c2"} {
		net.SetBandwidth(name, 0)
	}
	fixture.Eventually(t, 10*time.Minute, "the nodes agree", fixture.Agree(a.Node, c.Node))
	for round := range scriptRounds {
		ab.eachScript(ctx, round, func(s writeScript, key string) {
			if got := s.read(a, key); got != s.want {
				t.Errorf("%s: got %q, want %q", key, got, s.want)
			}
		})
	}
}
