//go:build long || race

package virtual

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const upgradeAdvice = "back up the old nodes, and upgrade them to release 0.14 first"

// oldSender is a transport whose messages to the node "new" have the release field of 0.13.
type oldSender struct{ transport.Transport }

func (o oldSender) Send(to string, ch transport.Channel, msg []byte) error {
	if to != "new" {
		return o.Transport.Send(to, ch, msg)
	}

	const fieldsBefore = 8
	r := bytes.NewReader(msg)
	d := msgpack.NewDecoder(r)
	_, err := d.DecodeArrayLen()
	for range fieldsBefore {
		err = errors.Join(err, d.Skip())
	}
	if err != nil {
		panic(err)
	}

	marked := bytes.Clone(msg)
	marked[len(msg)-r.Len()] = 1
	return o.Transport.Send(to, ch, marked)
}

func asOldRelease(c *gossip.Config) { c.Transport = oldSender{c.Transport} }

// releaseProblems returns the texts of a node's problems with releases.
func releaseProblems(n *gossip.Node) (texts []string) {
	for _, p := range n.Status().Problems {
		if p.Kind == transport.ProblemRelease {
			texts = append(texts, p.Text)
		}
	}
	return texts
}

// withReleases is a transport whose members run the given releases.
type withReleases struct {
	transport.Transport
	releases map[string]string
}

func (w withReleases) Members() ([]transport.Member, <-chan struct{}) {
	all, changed := w.Transport.Members()
	for i, m := range all {
		all[i].Release = w.releases[m.Name]
	}
	return all, changed
}

// joinBeside returns a transport for the node "new", whose peers run the given releases and never
// answer. It also returns the packets that the peer "old" receives.
func joinBeside(t *testing.T, network *memnet.Network, releases map[string]string) (tr transport.Transport, toOld <-chan transport.Packet) {
	t.Helper()
	join := func(name string) *memnet.Endpoint {
		endpoint, err := network.Join(name)
		fixture.Must(t, err)
		t.Cleanup(func() { _ = endpoint.Close(canceled()) })
		return endpoint
	}
	for name := range releases {
		if endpoint := join(name); name == "old" {
			toOld = endpoint.Receive()
		}
	}
	return withReleases{join("new"), releases}, toOld
}

// A node would lose its writes if no peer could receive them, so it does not start among peers that
// are all too old. One such peer does not keep it from starting.
func TestStartAmongOldPeers(t *testing.T) {
	for name, tt := range map[string]struct {
		releases map[string]string
		refuses  bool
	}{
		"0.1":           {map[string]string{"old": "0.1"}, true},
		"0.13":          {map[string]string{"old": "0.13"}, true},
		"0.14":          {map[string]string{"old": "0.14"}, false},
		"unknown":       {map[string]string{"old": ""}, false},
		"0.13 and 0.14": {map[string]string{"old": "0.13", "other": "0.14"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				tr, toOld := joinBeside(t, memnet.New(memnet.Config{}), tt.releases)
				n, err := gossip.Start(t.Context(), gossip.Config{Name: "new", Transport: tr})
				if err == nil {
					defer n.Close()
				}

				want := `member "old" runs release ` + name + "; " + upgradeAdvice
				if tt.refuses && (err == nil || !strings.Contains(err.Error(), want)) {
					t.Errorf("Start = %v, want %q", err, want)
				}
				if !tt.refuses && err != nil {
					t.Errorf("Start = %v, want nil", err)
				}

				select {
				case <-toOld:
				case <-time.After(time.Minute):
					t.Error("the old peer got no message, so it cannot log the cause")
				}
			})
		})
	}
}

// A node that cannot sync because of a member that announces an old release names that member.
func TestOldMemberIsNamed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tr, _ := joinBeside(t, memnet.New(memnet.Config{}), map[string]string{"old": "0.13", "other": "0.14"})
		n, err := gossip.Start(t.Context(), gossip.Config{Name: "new", Transport: tr})
		fixture.Must(t, err)
		defer n.Close()

		want := `member "old" runs release 0.13; ` + upgradeAdvice
		if err := n.Synced(within(t, time.Hour)); !errors.Is(err, gossip.ErrStalled) || !strings.Contains(err.Error(), want) {
			t.Errorf("Synced = %v, want ErrStalled with %q", err, want)
		}
		if got := releaseProblems(n); !slices.Equal(got, []string{want}) {
			t.Errorf("problems = %q, want %q", got, want)
		}
	})
}

// On a transport that announces no releases, both sides still log the cause of a refusal. The old
// node's write is neither confirmed nor handed over, and arrives once that node is upgraded.
func TestRefusedMemberLosesNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, dir := memnet.New(memnet.Config{}), t.TempDir()
		var oldLog, newLog fixture.Log
		var oldKeys, newKeys model.Map[string]
		old := fixture.StartBare(t, network, "old", fixture.Dir(dir), asOldRelease, func(c *gossip.Config) { c.Logger = oldLog.Logger() })
		fixture.Must(t, old.Attach("keys", &oldKeys))
		fixture.Must(t, old.Synced(t.Context()))
		n := fixture.StartBare(t, network, "new", func(c *gossip.Config) { c.Logger = newLog.Logger() })
		fixture.Must(t, n.Attach("keys", &newKeys))

		want := `member "old" runs release 0.13 or earlier; ` + upgradeAdvice
		if err := n.Synced(within(t, time.Hour)); !errors.Is(err, gossip.ErrStalled) || !strings.Contains(err.Error(), want) {
			t.Errorf("Synced = %v, want ErrStalled with %q", err, want)
		}
		if got := releaseProblems(n.Node); !slices.Equal(got, []string{want}) {
			t.Errorf("problems = %q, want %q", got, want)
		}
		fixture.Eventually(t, time.Second, "the new node logs the cause", newLog.Has("runs release 0.13 or earlier; "+upgradeAdvice))
		fixture.Eventually(t, time.Second, "the old node logs the cause", oldLog.Has(upgradeAdvice+"; refused by new"))

		fixture.Must(t, oldKeys.Set(t.Context(), "k", "v"))
		if err := old.Confirm(within(t, time.Minute), gossip.All); err == nil {
			t.Error("Confirm on the old node = nil, want an error")
		}
		if err := old.Decommission(within(t, time.Minute)); !errors.Is(err, gossip.ErrNotHandedOver) {
			t.Errorf("Decommission on the old node = %v, want ErrNotHandedOver", err)
		}
		time.Sleep(time.Minute)
		if _, ok := newKeys.Get("k"); ok || n.Status().Synced {
			t.Errorf("the new node has the write: %t, is synced: %t; want neither", ok, n.Status().Synced)
		}

		network.Crash("old")
		_ = old.Crash() // its transport has failed
		fixture.StartBare(t, network, "old", fixture.Dir(dir))
		fixture.Must(t, n.Synced(within(t, time.Minute)))
		if got, _ := newKeys.Get("k"); got != "v" || releaseProblems(n.Node) != nil {
			t.Errorf("after the upgrade, got %q and the problems %q, want v and none", got, releaseProblems(n.Node))
		}
	})
}

// seededByPeer is a transport whose only seed answers while it is a live member.
type seededByPeer struct{ transport.Transport }

func (seededByPeer) AwaitSeeds(ctx context.Context) <-chan struct{} { return ctx.Done() }

func (s seededByPeer) CheckFounding() error {
	members, _ := s.Members()
	if slices.ContainsFunc(members, func(m transport.Member) bool { return !m.Self && m.Live() }) {
		return nil
	}
	return errors.New("the seed does not answer")
}

// A new node founds no cluster when its refused seed leaves, as it does for its upgrade.
func TestNoFoundingAfterRefusedSeedLeaves(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{})
		old := fixture.Start(t, network, "old", fixture.Dir(t.TempDir()), asOldRelease)
		old.Set(t, "k", "v")
		n := fixture.Start(t, network, "new", func(c *gossip.Config) { c.Transport = seededByPeer{c.Transport} })
		time.Sleep(time.Minute)

		fixture.Must(t, old.Leave(within(t, time.Minute)))
		time.Sleep(time.Minute)
		if n.Status().Synced {
			t.Error("the node is synced without its seed's data")
		}
	})
}

// A member that only the previous release talks to keeps its vote, so tombstones wait for it.
func TestRefusedMemberHoldsTombstones(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, network := t.Context(), memnet.New(memnet.Config{})
		var oldKeys, middleKeys, newKeys model.Map[string]
		start := func(name string, keys *model.Map[string], opts ...func(*gossip.Config)) *fixture.Node {
			n := fixture.StartBare(t, network, name, opts...)
			fixture.Must(t, n.Attach("keys", keys))
			fixture.Must(t, n.Synced(within(t, time.Minute)))
			return n
		}
		start("middle", &middleKeys)
		start("old", &oldKeys, asOldRelease)
		n := start("new", &newKeys)
		has := func(keys *model.Map[string]) bool {
			_, ok := keys.Get("k")
			return ok
		}
		tombstones := func() int { return n.Status().Spaces[0].Tombstones }

		fixture.Must(t, oldKeys.Set(ctx, "k", "v"))
		fixture.Eventually(t, time.Minute, "the write arrives through the middle node", func() bool { return has(&newKeys) })

		network.Partition([]string{"old"}, []string{"middle", "new"})
		fixture.Must(t, newKeys.Delete(ctx, "k"))
		time.Sleep(10 * time.Minute)
		if got := tombstones(); got != 1 {
			t.Errorf("%d tombstones while the old node lacks the delete, want 1", got)
		}

		network.Heal()
		fixture.Eventually(t, 10*time.Minute, "the tombstone is collected", func() bool { return tombstones() == 0 })
		if has(&oldKeys) || has(&middleKeys) || has(&newKeys) {
			t.Error("a node still has the deleted key")
		}
	})
}

// syncWithBytes runs Sync against an end that sends the given stream. It also returns what the node
// sent.
func syncWithBytes(t *testing.T, n *fixture.Node, cfg gossip.SyncConfig, stream string) (sent string, err error) {
	here, there := net.Pipe()
	received := make(chan []byte)
	go func() {
		b, _ := io.ReadAll(there)
		received <- b
	}()
	go func() { _, _ = io.WriteString(there, stream) }()

	err = n.Sync(t.Context(), here, cfg)
	_ = here.Close()
	return string(<-received), err
}

// A stream is refused by its header, whichever end is the server or the follower.
func TestSyncTellsBothEndsOfOldRelease(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg    gossip.SyncConfig
		fields string // of the old end's header
	}{
		"peer":         {gossip.SyncConfig{}, ""},
		"old client":   {gossip.SyncConfig{Client: true}, ""},
		"old server":   {gossip.SyncConfig{Live: true}, `,"loneServer":true`},
		"old follower": {gossip.SyncConfig{}, `,"readOnly":true`},
		"old upstream": {gossip.SyncConfig{ReadOnly: true}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := fixture.StartAlone(t, "new")
				stream := framed(headerFrame, `{"cluster":"scuttlebutt","node":"old"`+tt.fields+"}")

				sent, err := syncWithBytes(t, n, tt.cfg, stream)
				want := `node "old" runs release 0.13 or earlier, which node "new" of release ` + gossip.Release + " refuses; " + upgradeAdvice
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("Sync = %v, want %q", err, want)
				}
				if !strings.Contains(sent, want) {
					t.Errorf("the other end got %q, want %q", sent, want)
				}
			})
		})
	}
}

func TestSyncHeaderHasRelease(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := fixture.StartAlone(t, "a")
		got := "no call"
		cfg := gossip.SyncConfig{Header: func(h gossip.SyncHeader) error {
			got = h.Release
			return errors.New("seen enough")
		}}

		own, _ := syncWithBytes(t, fixture.StartAlone(t, "b"), cfg, framed(headerFrame, `{"cluster":"scuttlebutt","node":"x","release":14}`))
		if got != "0.14" {
			t.Errorf("a header of 0.14 gave %q", got)
		}

		_, _ = syncWithBytes(t, n, cfg, own)
		if got != gossip.Release {
			t.Errorf("this release's header gave %q, want %q", got, gossip.Release)
		}

		_, _ = syncWithBytes(t, n, cfg, framed(headerFrame, `{"cluster":"scuttlebutt","node":"x","release":255}`))
		if want := ">" + gossip.Release; got != want {
			t.Errorf("a later release's header gave %q, want %q", got, want)
		}
	})
}
