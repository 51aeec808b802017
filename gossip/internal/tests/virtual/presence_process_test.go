//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// settleTime is enough to detect a failure and to replicate, but not to remove a node.
const settleTime = testRemoveAfter / 4

// A registrant is a node with a Presence and a watched PresenceMap.
type registrant struct {
	*fixture.Node
	t       *testing.T
	name    string
	role    *model.Presence[string]
	entries *model.PresenceMap[string]

	mu      sync.Mutex
	watched map[model.PresenceKey]string
	ownGone []string // the node's own keys that the watch has reported as gone
}

func startRegistrant(t *testing.T, net *memnet.Network, name string, opts ...fixture.Option) *registrant {
	t.Helper()
	opts = append(opts, func(c *gossip.Config) { c.RemoveAfter = testRemoveAfter })
	return &registrant{Node: fixture.StartBare(t, net, name, opts...), t: t, name: name}
}

func (r *registrant) attach(cfg gossip.SpaceConfig) *registrant {
	r.t.Helper()
	r.role = new(model.Presence[string])
	r.entries = new(model.PresenceMap[string])
	r.watched = map[model.PresenceKey]string{}
	fixture.Must(r.t, r.AttachWith("role", r.role, cfg))
	fixture.Must(r.t, r.AttachWith("entries", r.entries, cfg))
	changes := r.entries.Watch(r.t.Context(), model.WatchConfig{State: true})
	go changes(func(c model.PresenceMapChange[string]) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		key := model.PresenceKey{Key: c.Key, Node: c.Node}
		r.watched[key] = c.Value
		if c.Gone {
			delete(r.watched, key)
		}
		if c.Gone && c.Node == r.name {
			r.ownGone = append(r.ownGone, c.Key)
		}
		return true
	})
	return r
}

// set sets the node's role, and the given keys, to value.
func (r *registrant) set(value string, keys ...string) {
	r.t.Helper()
	fixture.Must(r.t, r.role.Set(r.t.Context(), value))
	for _, key := range keys {
		fixture.Must(r.t, r.entries.Set(r.t.Context(), key, value))
	}
}

// shows checks the roles and the entries, and that the watch agrees.
func (r *registrant) shows(want string) {
	r.t.Helper()
	synctest.Wait()
	all := strings.Fields(roles(r.role))
	for name, value := range r.entries.List() {
		all = append(all, fmt.Sprint(name, "=", value))
	}
	if got := strings.Join(all, " "); got != want {
		r.t.Errorf("the node shows %q, want %q", got, want)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if read := maps.Collect(r.entries.All()); !maps.Equal(r.watched, read) {
		r.t.Errorf("the watch has %v, want %v", r.watched, read)
	}
}

// retains checks the number of values in both spaces, including hidden ones.
func (r *registrant) retains(want int) {
	r.t.Helper()
	inRole, _ := retained(r.Node, "role")
	inEntries, _ := retained(r.Node, "entries")
	if inRole+inEntries != want {
		r.t.Errorf("the node retains %d roles and %d entries, want %d in all", inRole, inEntries, want)
	}
}

func startRegistrants(t *testing.T, cfg gossip.SpaceConfig, optsOfA ...fixture.Option) (net *memnet.Network, a, b, c *registrant) {
	t.Helper()
	net = memnet.New(memnet.Config{DetectAfter: testDetect})
	a = startRegistrant(t, net, "a", optsOfA...).attach(cfg)
	b = startRegistrant(t, net, "b").attach(cfg)
	c = startRegistrant(t, net, "c").attach(cfg)
	return net, a, b, c
}

func TestPresenceEndsWithItsProcess(t *testing.T) {
	for _, stored := range []bool{false, true} {
		for _, downtime := range []time.Duration{time.Millisecond, settleTime} {
			t.Run(fmt.Sprintf("stored=%t,down=%v", stored, downtime), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					dir := ""
					if stored {
						dir = t.TempDir()
					}
					net, a, b, _ := startRegistrants(t, gossip.SpaceConfig{}, fixture.Dir(dir))
					a.set("old", "j", "k")
					time.Sleep(settleTime)
					b.shows("a=old j@a=old k@a=old")
					fixture.Must(t, a.Close())
					time.Sleep(downtime)
					a = startRegistrant(t, net, "a", fixture.Dir(dir))
					time.Sleep(settleTime)
					b.shows("")
					a.attach(gossip.SpaceConfig{}).shows("")
					a.set("new", "k")
					time.Sleep(settleTime)
					b.shows("a=new k@a=new")
					b.retains(2)
				})
			})
		}
	}
}

// A restarted node reissues the unsent writes in its store, but does not take them for its own.
func TestPresenceIsNotInherited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := fixture.Dir(t.TempDir())
		net, a, b, _ := startRegistrants(t, gossip.SpaceConfig{}, dir)
		a.set("sent", "j")
		time.Sleep(settleTime)
		net.Partition([]string{"a"})
		a.set("unsent", "k")
		fixture.Must(t, a.Close())
		time.Sleep(settleTime)
		fixture.Must(t, b.Retire(t.Context(), "a"))
		time.Sleep(3 * testRemoveAfter)
		a = startRegistrant(t, net, "a", dir)
		net.Heal()
		time.Sleep(2 * settleTime)
		b.shows("")
		a.attach(gossip.SpaceConfig{})
		time.Sleep(settleTime)
		a.shows("")
		b.shows("")
		b.retains(0)
	})
}

// If the next process never attaches the spaces, a majority frees the values, even those of the first node.
func TestPresenceOfReplacedProcessIsFreed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, _ := startRegistrants(t, gossip.SpaceConfig{})
		startRegistrant(t, net, "d")
		startRegistrant(t, net, "e")
		a.set("old", "k")
		time.Sleep(testRemoveAfter)
		fixture.Must(t, a.Close())
		startRegistrant(t, net, "a")
		time.Sleep(settleTime)
		net.Partition([]string{"a", "b"}, []string{"c"}, []string{"d", "e"})
		time.Sleep(3 * testRemoveAfter)
		b.retains(2)
		net.Heal()
		time.Sleep(2 * testRemoveAfter)
		b.retains(0)
	})
}

func TestPresenceSurvivesLongPartition(t *testing.T) {
	for _, retire := range []bool{false, true} {
		t.Run(fmt.Sprint("retire=", retire), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, a, b, _ := startRegistrants(t, gossip.SpaceConfig{})
				a.set("1", "changed", "deleted", "kept")
				b.set("1", "other")
				time.Sleep(settleTime)
				go a.role.Watch(t.Context(), model.WatchConfig{Prefix: "a"})(func(c model.PresenceChange[string]) bool {
					if c.Gone {
						t.Error("a node's own role vanished")
					}
					return true
				})
				net.Partition([]string{"a"})
				fixture.Must(t, a.entries.Set(t.Context(), "changed", "2"))
				fixture.Must(t, a.entries.Delete(t.Context(), "deleted"))
				time.Sleep(settleTime)
				if retire {
					fixture.Must(t, b.Retire(t.Context(), "a"))
				}
				time.Sleep(10 * testRemoveAfter)
				a.retains(5)
				b.retains(2)
				net.Heal()
				time.Sleep(testRemoveAfter)
				const want = "a=1 b=1 changed@a=2 kept@a=1 other@b=1"
				a.shows(want)
				b.shows(want)
				if !slices.Equal(a.ownGone, []string{"deleted"}) {
					t.Errorf("the own keys %q vanished, want only the deleted one", a.ownGone)
				}
			})
		})
	}
}

// Values belong to the process, and not to its handle or epoch.
func TestPresenceAttachedAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, _ := startRegistrants(t, gossip.SpaceConfig{})
		a.set("1", "k")
		time.Sleep(settleTime)
		net.Partition([]string{"a"})
		time.Sleep(settleTime)
		fixture.Must(t, b.Retire(t.Context(), "a"))
		net.Heal()
		time.Sleep(settleTime)
		fixture.Must(t, errors.Join(a.Detach("role"), a.Detach("entries")))
		if n := a.role.Len() + a.entries.Len(); n != 0 {
			t.Errorf("the detached handles have %d values, want 0", n)
		}
		synctest.Wait()
		a.attach(gossip.SpaceConfig{})
		net.Partition([]string{"a"})
		time.Sleep(3 * testRemoveAfter)
		b.retains(0)
		net.Heal()
		time.Sleep(testRemoveAfter)
		b.shows("a=1 k@a=1")
	})
}

// A process restores as much as the quota allows, and never a value that the quota has rejected.
func TestPresenceUnderQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, _ := startRegistrants(t, gossip.SpaceConfig{MaxKeys: 3, MaxBytes: 1000})
		large := strings.Repeat("x", 2000)
		reject := func(err error) {
			t.Helper()
			if !errors.Is(err, gossip.ErrQuota) {
				t.Fatalf("Set = %v, want ErrQuota", err)
			}
		}
		reject(a.role.Set(t.Context(), large))
		reject(a.entries.Set(t.Context(), "new", large))
		a.shows("")
		a.set("1", "i", "j", "k")
		reject(a.entries.Set(t.Context(), "k", large))
		time.Sleep(settleTime)
		net.Partition([]string{"a"})
		time.Sleep(3 * testRemoveAfter)
		fixture.Must(t, b.entries.Set(t.Context(), "other", "1"))
		net.Heal()
		time.Sleep(testRemoveAfter)
		b.retains(4)
		a.shows("a=1 i@a=1 j@a=1 k@a=1 other@b=1")
		fixture.Must(t, b.entries.Delete(t.Context(), "other"))
		time.Sleep(settleTime)
		b.shows("a=1 i@a=1 j@a=1 k@a=1")
	})
}

// The transport reports no incarnation for the local node, for its peers, or for both.
func TestPresenceWithoutIncarnations(t *testing.T) {
	for name, anonymous := range fixture.WithoutIncarnations() {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { testPresenceAcrossRestarts(t, anonymous) })
		})
	}
}

func testPresenceAcrossRestarts(t *testing.T, option fixture.Option) {
	net := memnet.New(memnet.Config{DetectAfter: testDetect})
	b := startRegistrant(t, net, "b", option).attach(gossip.SpaceConfig{})
	for _, run := range []string{"1", "2"} {
		a := startRegistrant(t, net, "a", option)
		fixture.Must(t, a.Synced(t.Context()))
		a.attach(gossip.SpaceConfig{})
		a.shows("")
		a.set(run, run)
		for _, wait := range []time.Duration{settleTime, 3 * testRemoveAfter} {
			time.Sleep(wait)
			want := fmt.Sprintf("a=%[1]s %[1]s@a=%[1]s", run)
			a.shows(want)
			b.shows(want)
		}
		fixture.Must(t, a.Close())
	}
}

// Only the values count, also those that arrived before the space was attached.
func TestPresenceQuotaCountsValues(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		quota := gossip.SpaceConfig{MaxBytes: 10}
		a := startRegistrant(t, net, "a").attach(quota)
		a.set("1234")
		b := startRegistrant(t, net, "b", fixture.WithoutIncarnations()["own"])
		fixture.Must(t, b.Await(t.Context(), a.Token()))
		b.attach(quota)
		b.set("1")
		b.set("123456")
		if err := b.role.Set(t.Context(), "1234567"); !errors.Is(err, gossip.ErrQuota) {
			t.Errorf("Set beyond the quota = %v, want ErrQuota", err)
		}
		for _, s := range b.Status().Spaces {
			if s.Space == "role" && s.Bytes != quota.MaxBytes {
				t.Errorf("the space has %d bytes, want %d", s.Bytes, quota.MaxBytes)
			}
		}
		fixture.CheckInvariants(t, a.Node, b.Node)
	})
}

// A Presence takes and replicates the largest value that fits in an update without a key.
func TestLargestPresenceValue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const maxUpdate = 100_000
		_, a, b, _ := startRegistrants(t, gossip.SpaceConfig{}, func(c *gossip.Config) { c.MaxUpdate = maxUpdate })
		var keyless model.Map[string]
		fixture.Must(t, a.Attach("ROLE", &keyless)) // the length of the name counts
		value := strings.Repeat("x", maxUpdate)
		for errors.Is(keyless.Set(t.Context(), "", value), gossip.ErrTooLarge) {
			value = value[1:]
		}
		a.set(value)
		if err := a.role.Set(t.Context(), value+"x"); !errors.Is(err, gossip.ErrTooLarge) {
			t.Errorf("Set with one more byte = %v, want ErrTooLarge", err)
		}
		fixture.Eventually(t, time.Minute, "b has the value", func() bool {
			got, _ := b.role.Get("a")
			return got == value
		})
	})
}
