//go:build long || race

package virtual

import (
	"context"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// withMetadata sets Config.Metadata to value, or to nil if value is empty.
func withMetadata(value string) fixture.Option {
	return func(c *gossip.Config) { c.Metadata = append([]byte(nil), value...) }
}

// metadataViews returns a member's metadata according to Members, Owners, and MemberEvents.
func metadataViews(t *testing.T, n *fixture.Node, name string) (views [3]string) {
	for i, members := range [][]gossip.Member{n.Members(), n.Owners("key", 100)} {
		for _, m := range members {
			if m.Name == name {
				views[i] = string(m.Metadata)
			}
		}
	}
	for e := range n.MemberEvents(t.Context()) {
		if e.Name == name {
			views[2] = string(e.Metadata)
			break
		}
	}
	return views
}

// A restarted node never shows the metadata of its predecessor as its own, whether that comes from
// its store or from a peer.
func TestOwnMetadataAfterRestart(t *testing.T) {
	for _, stored := range []bool{false, true} {
		for _, value := range []string{"new", ""} {
			bubble.Test(t, func(t *testing.T) {
				net, dir := memnet.New(memnet.Config{}), fixture.Dir("")
				if stored {
					dir = fixture.Dir(t.TempDir())
				}
				a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b", dir, withMetadata("old"))
				fixture.Eventually(t, time.Minute, "a shows b", func() bool { return metadata(a) == "b=old" })
				b = restart(t, net, b, dir, withMetadata(value))
				check := func(when string) {
					if got := metadataViews(t, b, "b"); got != [3]string{value, value, value} {
						t.Errorf("stored = %t, after %s: Members, Owners, and MemberEvents show %q, want %q", stored, when, got, value)
					}
				}
				check("Start")
				fixture.Must(t, b.Synced(t.Context()))
				check("Synced")
				fixture.Eventually(t, time.Minute, "a shows the new value", func() bool { return metadataViews(t, a, "b")[0] == value })
				check("publication")
			})
		}
	}
}

// The initial value does not overwrite a SetMetadata that was waiting for the node to join, and a
// SetMetadata that fails does not displace the initial value.
func TestSetMetadataWhileJoining(t *testing.T) {
	for _, want := range []string{"ready", "starting"} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{})
			a := fixture.Start(t, net, "a")
			net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
			b := fixture.Start(t, net, "b", withMetadata("starting"))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if want == "starting" {
				cancel()
			}
			result := make(chan error)
			go func() { result <- b.SetMetadata(ctx, []byte("ready")) }()
			time.Sleep(500 * time.Millisecond) // the write of the initial value begins to wait too
			net.SetFaults(memnet.Faults{})
			if err := <-result; (err == nil) != (want == "ready") {
				t.Fatalf("SetMetadata = %v, but its context has the error %v", err, ctx.Err())
			}
			time.Sleep(time.Minute)
			if own, peer := metadata(b), metadata(a); own != "b="+want || peer != own {
				t.Errorf("b shows %q and a shows %q, want b=%s", own, peer, want)
			}
		})
	}
}

// The first result and the first event that report a departure have no metadata, although the
// engine learns of the departure later.
func TestDepartedMemberHasNoMetadata(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: testDetect})
		a := fixture.Start(t, net, "a")
		b := fixture.Start(t, net, "b", withMetadata("web"))
		fixture.Eventually(t, time.Minute, "a shows b", func() bool { return metadata(a) == "b=web" })
		next, stop := iter.Pull(a.MemberEvents(t.Context()))
		defer stop()
		next()
		next()
		net.Crash(b.Name)
		// A change just before the failure makes the node delay its next batch of changes.
		time.Sleep(testDetect - time.Microsecond)
		c, err := net.Join("c")
		fixture.Must(t, err)
		defer c.Close(t.Context())
		synctest.Wait()
		e, _ := next()
		for e.Name != "b" || e.State == transport.Suspect {
			e, _ = next()
		}
		for _, m := range []gossip.Member{e.Member, a.Members()[1]} {
			if m.State != transport.Failed || m.Metadata != nil {
				t.Errorf("b is %v with the metadata %q, want failed with none", m.State, m.Metadata)
			}
		}
	})
}
