package gossip

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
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

// A question that is no JSON, an answer that nobody waits for, and one for another life change nothing.
func TestOddNotes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a"), startOn(t, net, "b")
		time.Sleep(10 * time.Second) // virtual time
		var answers []string
		net.Tap(func(from, _ string, _ transport.Channel, msg []byte) {
			if m, err := codec.Decode(msg); err == nil && m.Kind == message.Answer && from == "a" {
				answers = append(answers, string(m.Note))
			}
		})
		self := a.Status().Self
		for _, m := range []engine.Message{
			{Kind: message.Ask, To: self.Epoch, Note: []byte("{")},
			{Kind: message.Ask, To: self.Epoch + 1, Note: []byte("{}")},
			{Kind: message.Answer, To: self.Epoch, Exchange: 9, Note: []byte("{}")},
		} {
			m.Format, m.From = message.FormatNotes, b.Status().Self
			net.Inject("a", transport.Stream, codec.Encode(&m))
			synctest.Wait()
		}
		m := engine.Message{Format: message.FormatNotes, Kind: message.Ask, To: self.Epoch, From: clock.Replica{Node: "stranger"}}
		net.Inject("a", transport.Stream, codec.Encode(&m))
		synctest.Wait()
		net.Tap(nil)
		if len(answers) != 1 || !strings.Contains(answers[0], "cannot decode the request") {
			t.Errorf("answers: %q", answers)
		}
	})
}
