package group_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	inMemory = group.Config{}
	stored   = group.Config{Stored: true}
)

// A cluster is a set of hosts in virtual time.
type cluster struct {
	t       *testing.T
	net     *memnet.Network
	dirs    map[string]string
	options []fixture.Option // of the nodes that start from now on
}

// A host is one process.
type host struct {
	*group.Host
	t    *testing.T
	node *gossip.Node
	name string
}

// A replica is a running copy of a group, with one map.
type replica struct {
	*group.Group
	t *testing.T
	m model.Map[string]
}

func inCluster(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) { f(t, &cluster{t: t, net: memnet.New(memnet.Config{}), dirs: map[string]string{}}) })
}

// inEachKind runs a test with groups in memory and with stored ones.
func inEachKind(t *testing.T, f func(t *testing.T, c *cluster, cfg group.Config)) {
	for name, cfg := range map[string]group.Config{"memory": inMemory, "stored": stored} {
		t.Run(name, func(t *testing.T) { inCluster(t, func(t *testing.T, c *cluster) { f(t, c, cfg) }) })
	}
}

// start starts a process, with the directory that the name had before.
func (c *cluster) start(name string, options ...func(*group.HostConfig)) *host {
	c.t.Helper()
	if c.dirs[name] == "" {
		c.dirs[name] = c.t.TempDir()
	}
	time.Sleep(time.Millisecond) // a restart takes time
	h := &host{t: c.t, name: name, node: fixture.StartBare(c.t, c.net, name, c.options...).Node}
	cfg := group.HostConfig{Dir: c.dirs[name]}
	for _, o := range options {
		o(&cfg)
	}
	var err error
	h.Host, err = group.OpenWith(c.t.Context(), h.node, cfg)
	fixture.Must(c.t, err)
	c.t.Cleanup(func() { _ = h.Close() })
	return h
}

// crash stops a process without telling anyone.
func (h *host) crash() {
	h.t.Helper()
	fixture.Must(h.t, errors.Join(fixture.Crash(h.node), h.Close()))
}

// join joins a group once all news of the directory has arrived, and does not wait for the data.
func (h *host) join(name string, cfg group.Config) *replica {
	h.t.Helper()
	time.Sleep(time.Second)
	return h.joinNow(name, cfg)
}

// joinNow joins a group, and does not wait for the data.
func (h *host) joinNow(name string, cfg group.Config) *replica {
	h.t.Helper()
	g, err := h.Join(within(h.t, time.Minute), name, cfg)
	fixture.Must(h.t, err)
	r := &replica{Group: g, t: h.t}
	fixture.Must(h.t, g.Attach("s", &r.m))
	return r
}

// sync joins a group and waits for the data.
func (h *host) sync(name string, cfg group.Config) *replica {
	h.t.Helper()
	r := h.join(name, cfg)
	fixture.Must(h.t, r.Synced(within(h.t, time.Minute)))
	return r
}

// awaitMembers waits for a list of members, in which + marks a live one and * a holder.
func (h *host) awaitMembers(name, want string) {
	h.t.Helper()
	var got string
	for range 1200 {
		got = ""
		for _, m := range h.Members(name) {
			got += " " + m.Name + map[bool]string{true: "+"}[m.Live] + map[bool]string{true: "*"}[m.Holder]
		}
		if got == " "+want || got == want {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	h.t.Fatalf("%s lists the members of %q as%s, want %s", h.name, name, got, want)
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// fill writes n keys, and returns them.
func (r *replica) fill(prefix string, n int) map[string]string {
	r.t.Helper()
	all := map[string]string{}
	for i := range n {
		key := fmt.Sprint(prefix, i)
		all[key] = "value of " + key
		fixture.Must(r.t, r.m.Set(r.t.Context(), key, all[key]))
	}
	return all
}

// mustHave checks the whole contents of the map now.
func (r *replica) mustHave(want map[string]string) {
	r.t.Helper()
	if got := maps.Collect(r.m.All()); !maps.Equal(got, want) {
		r.t.Fatalf("%s has %d keys of %q that differ from the %d wanted", r.Status().Self.Node, len(got), r.Name(), len(want))
	}
}

// await waits until the map has the given contents.
func (r *replica) await(want map[string]string) {
	r.t.Helper()
	for i := 0; i < 1200 && !maps.Equal(maps.Collect(r.m.All()), want); i++ {
		time.Sleep(100 * time.Millisecond)
	}
	r.mustHave(want)
}

// hasCollected reports whether r has no tombstones, apart from those that its reserve keeps while a
// member is away.
func (r *replica) hasCollected() bool {
	s := r.Status()
	if len(s.Reserve.Nodes) == 0 {
		return s.Spaces[0].Tombstones == 0
	}
	return s.Spaces[0].Tombstones == s.Reserve.Tombstones
}

// concurrently runs functions at the same time, and returns their errors.
func concurrently(fs ...func() error) []error {
	errs := make([]error, len(fs))
	var wg sync.WaitGroup
	for i, f := range fs {
		wg.Go(func() { errs[i] = f() })
	}
	wg.Wait()
	return errs
}

func wantError(t *testing.T, what string, err error, want ...error) {
	t.Helper()
	for _, w := range want {
		if !errors.Is(err, w) {
			t.Fatalf("%s returns %v, want %v", what, err, w)
		}
	}
}

func wantText(t *testing.T, what string, err error, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(fmt.Sprint(err), w) {
			t.Errorf("%s returns %v, want %q", what, err, w)
		}
	}
}
