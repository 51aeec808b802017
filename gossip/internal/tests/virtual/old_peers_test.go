package virtual

import (
	"encoding/hex"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const upgradeAdvice = "upgrade all nodes to release 0.13 first"

// oldSyn returns an empty SYN of wire version 5 from the node "old", which reads up to version 14.
func oldSyn(t *testing.T) []byte {
	t.Helper()
	cluster := hex.EncodeToString([]byte(defaultCluster))
	b, err := hex.DecodeString("dc001405ab" + cluster + "01a36f6c640100cf0900000000000001000000c0c09000c290c0c0c090")
	fixture.Must(t, err)
	return b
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
		"0.1":          {map[string]string{"old": "0.1"}, true},
		"0.6":          {map[string]string{"old": "0.6"}, true},
		"0.7":          {map[string]string{"old": "0.7"}, false},
		"unknown":      {map[string]string{"old": ""}, false},
		"0.6 and 0.13": {map[string]string{"old": "0.6", "other": "0.13"}, false},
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

// A node that cannot sync because of an old member names that member, and logs its messages.
func TestOldMemberIsNamed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{})
		tr, _ := joinBeside(t, network, map[string]string{"old": "0.6", "other": "0.13"})
		var log fixture.Log
		n, err := gossip.Start(t.Context(), gossip.Config{Name: "new", Transport: tr, Logger: log.Logger()})
		fixture.Must(t, err)
		defer n.Close()

		network.Inject("new", transport.Stream, oldSyn(t))
		fixture.Eventually(t, time.Second, "the node logs the cause", log.Has("runs release 0.6 or earlier; "+upgradeAdvice))

		err = n.Synced(within(t, time.Hour))
		if !errors.Is(err, gossip.ErrStalled) || !strings.Contains(err.Error(), "old") || !strings.Contains(err.Error(), upgradeAdvice) {
			t.Errorf("Synced = %v, want ErrStalled with the old member's name and the advice", err)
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

func TestSyncTellsBothEndsOfOldRelease(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := fixture.StartAlone(t, "new")
		stream := framed(headerFrame, `{"cluster":"scuttlebutt","node":"old"}`, messageFrame, string(oldSyn(t)))

		sent, err := syncWithBytes(t, n, gossip.SyncConfig{}, stream)
		want := `node "old" runs release 0.6 or earlier; ` + upgradeAdvice
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Sync = %v, want %q", err, want)
		}
		if !strings.Contains(sent, want) {
			t.Errorf("the other end got %q, want %q", sent, want)
		}
	})
}

func TestSyncHeaderHasRelease(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := fixture.StartAlone(t, "a")
		got := "no call"
		cfg := gossip.SyncConfig{Header: func(h gossip.SyncHeader) error {
			got = h.Release
			return errors.New("seen enough")
		}}

		own, _ := syncWithBytes(t, fixture.StartAlone(t, "b"), cfg, framed(headerFrame, `{"cluster":"scuttlebutt","node":"x"}`))
		if got != "" {
			t.Errorf("a header without a release gave %q, want none", got)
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
