package logqueue_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
)

// sink is a handler that calls a function for each line.
type sink struct {
	slog.Handler
	f func(line string)
}

func (s sink) Handle(_ context.Context, r slog.Record) error {
	line := fmt.Sprint(r.Level, " ", r.Message)
	r.Attrs(func(a slog.Attr) bool { line += " " + a.String(); return true })
	s.f(line)
	return nil
}

func newQueue(f func(line string)) *logqueue.Queue {
	return logqueue.New(slog.New(sink{slog.NewTextHandler(nil, nil), f}))
}

// Limited logs one line of each kind per second, and reports how many it omitted.
func TestLimited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var got []string
		q := newQueue(func(line string) { got = append(got, line) })
		for range 25 { // 2.5 s
			q.Limited("a", slog.LevelWarn, "refused", "from", "x")
			q.Limited("b", slog.LevelInfo, "seen")
			time.Sleep(100 * time.Millisecond) // virtual time
		}
		q.Close()
		want := []string{
			"WARN refused from=x", "INFO seen",
			"WARN refused from=x omitted=9", "INFO seen omitted=9",
			"WARN refused from=x omitted=9", "INFO seen omitted=9",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// A blocked handler does not block logging. Dropped lines are counted, and Close waits for the
// rest.
func TestSlowHandler(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var got []string
		stuck := make(chan struct{})
		q := newQueue(func(line string) {
			<-stuck
			got = append(got, line)
		})
		begin := time.Now()
		log := q.Logger()
		log.Info("first")
		synctest.Wait() // until the handler blocks
		for i := range 300 {
			log.Info("line", "i", i)
		}
		if took := time.Since(begin); took > 0 {
			t.Errorf("logging took %v", took)
		}
		close(stuck)
		q.Close()
		if len(got) != 258 || got[0] != "INFO first" || !strings.Contains(got[1], "lines=44") || got[257] != "INFO line i=255" {
			t.Errorf("got %d lines, %q, want the first, one that 44 were lost, and 256", len(got), got)
		}
		log.Info("late")
		q.Limited("late", slog.LevelInfo, "late")
		synctest.Wait()
		if len(got) != 258 {
			t.Errorf("logged after Close: %q", got[258:])
		}
	})
}

// A handler may close the queue that calls it.
func TestCloseInHandler(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var q *logqueue.Queue
		var took time.Duration
		lines := 0
		q = newQueue(func(string) {
			lines++
			begin := time.Now()
			q.Close()
			took = time.Since(begin)
		})
		q.Logger().Info("one")
		q.Logger().Info("two")
		synctest.Wait()
		time.Sleep(time.Minute) // virtual time
		synctest.Wait()
		if took != logqueue.CloseTimeout || lines != 1 {
			t.Errorf("Close took %v, want %v; %d lines, want 1", took, logqueue.CloseTimeout, lines)
		}
	})
}

// A queue that writes to another one can be closed separately, and the lines of both stay in order.
func TestNested(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var got []string
		outer := newQueue(func(line string) { got = append(got, line) })
		inner := logqueue.New(outer.Logger())
		outer.Logger().Info("1")
		inner.Logger().Info("2")
		inner.Limited("", slog.LevelInfo, "3")
		outer.Logger().Info("4")
		inner.Close()
		inner.Logger().Info("late")
		outer.Close()
		if want := []string{"INFO 1", "INFO 2", "INFO 3", "INFO 4"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
