//go:build long || race

package virtual

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// required holds the methods for which transport.Defaults has no default.
type required interface {
	Send(to string, ch transport.Channel, msg []byte) error
	Receive() <-chan transport.Packet
	Members() ([]transport.Member, <-chan struct{})
	Close(ctx context.Context) error
}

// A smallTransport implements only the required methods.
type smallTransport struct {
	transport.Defaults
	required
}

func newSmallTransport(t transport.Transport) smallTransport { return smallTransport{required: t} }

func useSmallTransport(c *gossip.Config) { c.Transport = newSmallTransport(c.Transport) }

// A wrapper overrides nothing.
type wrapper struct{ transport.Transport }

func useWrapper(c *gossip.Config) { c.Transport = wrapper{c.Transport} }

// With the defaults, a node waits for no seeds, replicates in rounds, and collects its tombstones.
// The features that the transport lacks return errors.
func TestSmallTransport(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		began := time.Now()
		a := fixture.Start(t, net, "a", useSmallTransport)
		fixture.Must(t, a.Synced(t.Context()))
		if took := time.Since(began); took != 0 {
			t.Errorf("Synced returned after %v, want at once", took)
		}

		b := fixture.Start(t, net, "b", useSmallTransport)
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "b has k", b.Has("k", "v"))
		a.Delete(t, "k")
		fixture.Eventually(t, 10*time.Minute, "a collects the tombstone", func() bool { return collected(a) })
		if s := a.Status(); s.Links != 0 || len(s.Problems) != 0 {
			t.Errorf("a has %d links and the problems %v, want none", s.Links, s.Problems)
		}

		_, joinErr := a.Join(t.Context(), "b")
		_, dialErr := a.Dial(t.Context(), "b", "api")
		zoned := newSmallTransport(newEndpoint(t, net, "c"))
		defer net.Crash("c")
		_, zoneErr := gossip.Start(t.Context(), gossip.Config{Name: "c", Zone: "east", Transport: zoned})
		for call, err := range map[string]error{
			"Join": joinErr, "Dial": dialErr, "SetKeys": a.SetKeys(nil), "Start with a zone": zoneErr,
		} {
			if !errors.Is(err, errors.ErrUnsupported) {
				t.Errorf("%s = %v, want ErrUnsupported", call, err)
			}
		}
	})
}

// Behind a wrapper, a node waits for a silent seed, and then keeps its tombstones for it.
func TestWrapperForwardsSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const joinTimeout = 10 * time.Second
		began := time.Now()
		setTimeout := func(c *gossip.Config) { c.JoinTimeout = joinTimeout }
		a := fixture.Start(t, memnet.New(memnet.Config{}), "a", newSeedList("seed").use, useWrapper, setTimeout)
		fixture.Must(t, a.Synced(t.Context()))
		if took := time.Since(began); took != joinTimeout {
			t.Errorf("Synced returned after %v, want %v", took, joinTimeout)
		}
		wantHold(t, true, a)
	})
}

// Behind a wrapper, a node has its zone, links, and calls.
func TestWrapperForwardsConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a", useWrapper, func(c *gossip.Config) { c.Zone = "east" })
		b := fixture.Start(t, net, "b", useWrapper)
		fixture.Eventually(t, time.Minute, "a has a link", func() bool { return a.Status().Links == 1 })
		if zone := b.Members()[0].Zone; zone != "east" {
			t.Errorf("b lists a in the zone %q, want east", zone)
		}

		mustListen(t, b.Node, "api")
		conn, err := a.Dial(t.Context(), "b", "api")
		fixture.Must(t, err)
		fixture.Must(t, conn.Close())
	})
}

// unnamedSeeds is a transport that misses a seed, but does not say which.
type unnamedSeeds struct{ missingSeed }

func (unnamedSeeds) MissesSeeds() bool { return true }

// Such a transport cannot show that a missing seed is stopped, so a new node founds no cluster.
func TestWaitForUnnamedSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.Start(t, memnet.New(memnet.Config{}), "a", func(c *gossip.Config) {
			c.Transport = unnamedSeeds{missingSeed{c.Transport.(*memnet.Endpoint)}}
			c.ReportInterval = time.Second
		})
		if err := a.Synced(within(t, time.Minute)); err == nil || !strings.Contains(err.Error(), "some seeds have not answered") {
			t.Errorf("Synced = %v, want a timeout that blames the seeds", err)
		}
		wantHold(t, true, a)
	})
}

// lateInbox is a transport whose node notices that it has closed only when the test says so.
type lateInbox struct {
	transport.Transport
	packets chan transport.Packet
}

func (l lateInbox) Receive() <-chan transport.Packet { return l.packets }

// A closed transport lists no members. They have not left, so the node still waits for them after
// a restart.
func TestClosedTransportForgetsNoMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		noticed := make(chan struct{})
		delayClose := func(cfg *gossip.Config) {
			late := lateInbox{cfg.Transport, make(chan transport.Packet)}
			cfg.Transport = late
			go func() {
				for p := range late.Transport.Receive() {
					late.packets <- p
				}
				<-noticed
				close(late.packets)
			}()
		}
		a := fixture.Start(t, net, "a", fixture.Dir(dir), delayClose)
		b := fixture.Start(t, net, "b")
		time.Sleep(time.Minute)

		net.Crash("a")
		time.Sleep(time.Second)
		close(noticed)
		<-a.Done()
		_ = a.Close() // it reports the loss of the transport
		b.Set(t, "k", "v")

		net.Partition([]string{"a"}, []string{"b"})
		a = fixture.Start(t, net, "a", fixture.Dir(dir))
		time.AfterFunc(time.Second, net.Heal)
		fixture.Must(t, a.Synced(t.Context()))
		if !a.Has("k", "v")() {
			t.Error("a was synced without the data of its stored member")
		}
		time.Sleep(time.Second)
	})
}
