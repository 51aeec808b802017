//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A stopRun stops node a, which has keys that its only peer, b, lacks.
type stopRun struct {
	t    *testing.T
	net  *memnet.Network
	a, b *fixture.Node
	log  fixture.Log
}

const stopKeys = 50

// The states of the cluster. Each is set up before a writes its keys.
var stopStates = map[string]func(r *stopRun){
	"slow peer": func(*stopRun) {},
	"deaf peer": func(r *stopRun) { r.net.SetFaults(memnet.Faults{Loss: 1, Streams: true}) },
	"failed peer": func(r *stopRun) {
		r.net.Crash("b")
		fixture.Eventually(r.t, 2*time.Hour, "b has failed", func() bool { return memberState(r.a, "b") == transport.Failed })
	},
	"departed peer": func(r *stopRun) { fixture.Must(r.t, r.b.Leave(r.t.Context())) },
	"leaving peer":  func(r *stopRun) { fixture.Must(r.t, r.b.HandOff(r.t.Context())) },
}

var stopCalls = map[string]func(*gossip.Node, context.Context) error{
	"Leave":        (*gossip.Node).Leave,
	"HandOff":      (*gossip.Node).HandOff,
	"Decommission": (*gossip.Node).Decommission,
}

// The interruptions come before any message can arrive. Each returns the error of a second Leave, if it makes one.
var stopInterruptions = map[string]func(r *stopRun, cancel func()) error{
	"nothing": func(*stopRun, func()) error { return nil },
	"cancel": func(_ *stopRun, cancel func()) error {
		cancel()
		return nil
	},
	"Close": func(r *stopRun, _ func()) error {
		_ = r.a.Close() // the call may already have closed the node
		return nil
	},
	"Leave and Close": func(r *stopRun, _ func()) error {
		err := r.a.Leave(r.t.Context())
		_ = r.a.Close() // it has already stopped
		return err
	},
}

// Every call that stops a node reports a loss unless the keys have arrived or the cluster ends, whatever interrupts it.
func TestStopOutcomes(t *testing.T) {
	for state := range stopStates {
		for call := range stopCalls {
			for interruption := range stopInterruptions {
				t.Run(fmt.Sprintf("%s/%s/%s", call, state, interruption), func(t *testing.T) {
					bubble.Test(t, func(t *testing.T) { checkStop(t, call, state, interruption) })
				})
			}
		}
	}
}

func checkStop(t *testing.T, call, state, interruption string) {
	r := &stopRun{t: t, net: memnet.New(memnet.Config{DetectAfter: 2 * time.Minute})}
	r.a = fixture.Start(t, r.net, "a", r.log.Use)
	r.b = fixture.Start(t, r.net, "b")
	time.Sleep(time.Second)
	r.net.SetFaults(memnet.Faults{MinDelay: 100 * time.Millisecond, MaxDelay: 100 * time.Millisecond, Streams: true})
	stopStates[state](r)
	for i := range stopKeys {
		r.a.Set(t, fmt.Sprint(i), "v")
	}

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var arrived int
	returned := make(chan error, 1)
	go func() {
		err := stopCalls[call](r.a.Node, ctx)
		arrived = r.b.Map.Len()
		returned <- err
	}()
	time.Sleep(10 * time.Millisecond)
	second := stopInterruptions[interruption](r, cancel)
	err := <-returned

	// Only Leave accepts the end of the cluster. With a leaving peer, it needs an answer to know of that end.
	undisturbed := interruption == "nothing" || interruption == "Leave and Close"
	leaveSucceeds := state == "departed peer" || (undisturbed && (state == "slow peer" || state == "leaving peer"))
	reported := errors.Is(err, gossip.ErrNotHandedOver)
	switch {
	case call == "Leave" && leaveSucceeds, state == "slow peer" && interruption == "nothing":
		if err != nil {
			t.Errorf("got %v, want nil", err)
		}
	case state == "slow peer" && undisturbed: // either call may finish first
	case state == "slow peer" && call == "HandOff" && interruption == "Close": // it may finish while Close waits
	case !reported:
		t.Errorf("got %v, want ErrNotHandedOver", err)
	}
	if state == "slow peer" && !reported && arrived != stopKeys {
		t.Errorf("got %v when the peer had %d of %d keys", err, arrived, stopKeys)
	}
	if interruption == "Leave and Close" && errors.Is(second, gossip.ErrNotHandedOver) == leaveSucceeds {
		t.Errorf("the second call returns %v; want a loss: %t", second, !leaveSucceeds)
	}
	if call != "Leave" {
		return
	}
	if logged := strings.Contains(r.log.String(), fmt.Sprint("keys=", stopKeys)); logged != reported {
		t.Errorf("got %v; the log reports the loss: %t", err, logged)
	}
	peerListens := state == "slow peer" || state == "deaf peer"
	if got := memberState(r.b, "a"); peerListens && interruption != "Close" && got != transport.Left {
		t.Errorf("the peer lists the node as %v, want left", got)
	}
}

// A second Leave that cannot wait for the first must not let its caller think that the keys are safe.
func TestSecondLeaveWithShortDeadline(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(time.Second)
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		time.Sleep(time.Minute)
		a.Set(t, "k", "v")
		first := make(chan error)
		go func() { first <- a.Leave(t.Context()) }()
		time.Sleep(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		err := a.Leave(ctx)
		if !errors.Is(err, gossip.ErrNotHandedOver) || !errors.Is(err, gossip.ErrClosed) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the second Leave returns %v, want ErrNotHandedOver, ErrClosed, and the context's error", err)
		}
		if err := <-first; err != nil || b.Map.Len() != 1 {
			t.Errorf("the first Leave returns %v, and the peer has %d of 1 keys", err, b.Map.Len())
		}
	})
}

// Two nodes that must hand off to a disk wait for each other, even beside a member that has none.
func TestDecommissionsThatWaitForEachOther(t *testing.T) {
	for _, hasThird := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			net := slowNetwork(time.Millisecond)
			a := fixture.Start(t, net, "a", fixture.Dir(t.TempDir()))
			b := fixture.Start(t, net, "b", fixture.Dir(t.TempDir()))
			if hasThird {
				fixture.Start(t, net, "in-memory")
			}
			a.Set(t, "k", "v")
			time.Sleep(time.Second)
			ctx := t.Context() // with a deadline, they would wait for a replacement
			began := time.Now()
			results := make(chan error)
			go func() { results <- a.Decommission(ctx) }()
			go func() { results <- b.Decommission(ctx) }()
			err := errors.Join(<-results, <-results) // once one has given up, the other may succeed
			if !errors.Is(err, gossip.ErrNotHandedOver) || !strings.Contains(err.Error(), "leaving too") {
				t.Errorf("third member: %t: the calls return %v, want an error that names the cause", hasThird, err)
			}
			if took := time.Since(began); took > 2*handoffTimeout {
				t.Errorf("third member: %t: the calls took %v, want at most %v", hasThird, took, 2*handoffTimeout)
			}
		})
	}
}

// Leave waits for a peer that does not answer only if its keys may be lost.
func TestLeaveUsesDeadlineForKeysAtRisk(t *testing.T) {
	const timeout = 20 * time.Second
	for name, tt := range map[string]struct {
		onDisk      bool
		stall, want time.Duration
	}{
		"peer recovers":   {stall: 10 * time.Second, want: 10 * time.Second},
		"peer stays deaf": {stall: time.Hour, want: timeout},
		"keys on disk":    {onDisk: true, stall: time.Hour, want: handoffTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{DetectAfter: time.Hour})
				var log fixture.Log
				options := []fixture.Option{log.Use}
				if tt.onDisk {
					options = append(options, fixture.Dir(t.TempDir()))
				}
				a := fixture.Start(t, net, "a", options...)
				b := fixture.Start(t, net, "b")
				time.Sleep(10 * time.Second)
				net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
				recovery := time.AfterFunc(tt.stall, func() { net.SetFaults(memnet.Faults{}) })
				defer recovery.Stop()
				a.Set(t, "k", "v")

				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				began := time.Now()
				err := a.Leave(ctx)
				if took := time.Since(began); took < tt.want || took > tt.want+handoffTimeout {
					t.Errorf("Leave took %v, want about %v", took, tt.want)
				}
				namesCause := errors.Is(err, context.DeadlineExceeded) && strings.Contains(err.Error(), "progress")
				if tt.want < timeout {
					fixture.Must(t, err)
				} else if !errors.Is(err, gossip.ErrNotHandedOver) || !namesCause {
					t.Errorf("Leave = %v, want ErrNotHandedOver, the stall, and the deadline", err)
				}
				if tt.stall < timeout && b.Map.Len() != 1 {
					t.Error("the peer lacks the key")
				}
				if got := log.Lines("keeps waiting"); !tt.onDisk && len(got) != 1 {
					t.Errorf("got the warnings %q, want one", got)
				}
				if got := memberState(b, "a"); got != transport.Left {
					t.Errorf("the peer lists the node as %v, want left", got)
				}
			})
		})
	}
}
