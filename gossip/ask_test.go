package gossip

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A question is asked until its answer comes, and a node with many questions answers all in time.
func TestQuestionsAreAnswered(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{Loss: 0.5, MaxDelay: 10 * time.Millisecond}})
		a, b := startOn(t, net, "a"), startOn(t, net, "b")
		set(t, &b.m, "k", "v")
		q := question{Key: &keyQuestion{Space: "s", Key: []byte("k")}}
		answers := make(chan error)
		const questions = 10 * answering
		for range questions {
			go func() {
				r, err := a.notes.ask(t.Context(), "b", q)
				if err == nil && (r.Key == nil || len(r.Key.Updates) != 1) {
					err = errors.New("the answer says nothing")
				}
				answers <- err
			}()
		}
		for range questions {
			if err := <-answers; err != nil {
				t.Error(err)
			}
		}
		if len(a.notes.waiting) > 0 {
			t.Errorf("%d questions are left", len(a.notes.waiting))
		}
	})
}

// What a node does not understand it says. Who is silent, or gone, is not waited for any longer than
// the context allows.
func TestQuestionsWithoutAnAnswer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := startOn(t, net, "a")
		startOn(t, net, "b")
		startPuppet(t, net, "old", 0, 1, "a")
		time.Sleep(10 * time.Second) // virtual time
		if _, err := a.notes.ask(t.Context(), "b", question{}); err == nil || !strings.Contains(err.Error(), "unsupported request") {
			t.Errorf("an empty question: %v", err)
		}
		for _, name := range []string{"old", "nobody"} {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			begin := time.Now()
			if _, err := a.notes.ask(ctx, name, question{}); !errors.Is(err, errSilent) || !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) != 3*time.Second {
				t.Errorf("%s: %v after %v", name, err, time.Since(begin))
			}
			cancel()
		}
		go func() {
			time.Sleep(time.Second) // virtual time
			_ = a.Close()
		}()
		if _, err := a.notes.ask(t.Context(), "nobody", question{}); !errors.Is(err, ErrClosed) {
			t.Errorf("closed meanwhile: %v", err)
		}
	})
}
