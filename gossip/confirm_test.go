//go:build long || race

package gossip_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestConfirmNamesFailedMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		c := gossiptest.Start(t, "crashed", "slow")
		a := c.JoinWith(gossip.Config{Name: "a", Logger: slog.New(slog.NewTextHandler(&log, nil))})
		confirm := func(copies gossip.Copies, timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return a.Confirm(ctx, copies)
		}
		fixture.Must(t, a.SetMetadata(t.Context(), []byte("1")))
		fixture.Must(t, confirm(gossip.All, time.Minute))
		c.Network.Crash("crashed")
		c.Agree()
		c.Network.SetFaults(memnet.Faults{MinDelay: 20 * time.Millisecond})
		fixture.Must(t, a.SetMetadata(t.Context(), []byte("2")))
		for copies, remedy := range map[gossip.Copies]string{gossip.All: "Retire", 3: "add members"} {
			err := confirm(copies, time.Millisecond)
			e, ok := errors.AsType[*gossip.ConfirmError](err)
			if !ok || len(e.Lacking) != 2 || !slices.Equal(e.Failed, []string{"crashed"}) ||
				!strings.Contains(e.Error(), "failed members: crashed;") || !strings.Contains(e.Error(), remedy) {
				t.Errorf("Confirm(%d) = %v, want two members missing, one failed, and %q", copies, err, remedy)
			}
		}
		result := make(chan error, 1)
		go func() { result <- confirm(gossip.All, time.Minute) }()
		time.Sleep(50 * time.Second)
		fixture.Must(t, a.Retire(t.Context(), "crashed"))
		fixture.Must(t, <-result)
		fixture.Must(t, a.Close())
		if got := strings.Count(log.String(), `gone for good" node=a peers=[crashed]`); got != 1 {
			t.Errorf("got %d warnings in 50 seconds, want 1:\n%s", got, &log)
		}
	})
}

// wrongSeed is a transport whose only seed refuses connections.
type wrongSeed struct{ *memnet.Endpoint }

func (wrongSeed) FailedSeeds() []transport.SeedFailure {
	return []transport.SeedFailure{{Seed: "typo:7946", Cause: "connection refused"}}
}

// To a node that restarts with wrong seeds, the running members look failed.
func TestConfirmNamesFailedSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "b", "c")
		cfg := gossip.Config{Name: "a", Dir: t.TempDir()}
		a := c.JoinWith(cfg)
		c.Agree()
		fixture.Must(t, a.Leave(t.Context()))

		endpoint, err := memnet.New(memnet.Config{}).Join("a")
		fixture.Must(t, err)
		cfg.Transport = wrongSeed{endpoint}
		a, err = gossip.Start(t.Context(), cfg)
		fixture.Must(t, err)
		defer a.Close()
		fixture.Must(t, a.Synced(t.Context()))
		fixture.Must(t, a.SetMetadata(t.Context(), []byte("1")))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		want := "check its seeds and network: typo:7946: connection refused"
		if err := a.Confirm(ctx, gossip.Majority); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Confirm = %v, want an error with %q", err, want)
		}
	})
}

func TestAwaitNamesWriter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "reader", "writer")
		c.Agree()
		c.Partition([]string{"reader"}, []string{"writer"})
		stranger := gossiptest.Start(t, "stranger").Node("stranger")

		for name, n := range map[string]*gossip.Node{"writer": c.Node("writer"), "an unknown node": stranger} {
			fixture.Must(t, n.SetMetadata(t.Context(), []byte("1")))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := c.Node("reader").Await(ctx, n.Token())
			cancel()

			want := "it was made on " + name + ";"
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), want) {
				t.Errorf("Await = %v, want a timeout with %q", err, want)
			}
		}
	})
}

// A confirmed write shows in the peer's next model, whichever step of Detach or Attach it arrived in.
func TestConfirmWhilePeerReattaches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 2000 // Attach and Detach take several steps
		c := gossiptest.Start(t, "a", "b")
		a, b := c.Node("a"), c.Node("b")
		var here model.Map[int]
		fixture.Must(t, errors.Join(a.Attach("m", &here), b.Attach("m", new(model.Map[int]))))
		for i := range keys {
			fixture.Must(t, here.Set(t.Context(), fmt.Sprint(i), 0))
		}
		c.Agree()
		for round := 1; round <= 50; round++ {
			var there model.Map[int]
			var wg sync.WaitGroup
			detached := make(chan struct{})
			wg.Go(func() {
				err := b.Detach("m")
				close(detached)
				if err = errors.Join(err, b.Attach("m", &there)); err != nil {
					t.Error(err)
				}
			})
			if round%2 == 0 {
				<-detached
			}
			key := fmt.Sprint(round * 97 % keys)
			fixture.Must(t, errors.Join(here.Set(t.Context(), key, round), a.Confirm(t.Context(), 2)))
			c.Partition([]string{"b"}) // the write must not arrive later
			wg.Wait()
			if got, _ := there.Get(key); got != round {
				t.Fatalf("b has %s = %d after Confirm, want %d", key, got, round)
			}
			c.Heal()
			c.Agree()
			time.Sleep(time.Second) // an idle link sends the next write at once
		}
	})
}
