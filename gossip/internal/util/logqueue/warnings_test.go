package logqueue_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
)

func TestWarningsOfManyGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		q := logqueue.New(slog.New(slog.NewTextHandler(&out, nil)).With("node", "a"))
		logOf := func(name any) *slog.Logger {
			return logqueue.New(q.Warnings().With("group", name, "node", "a")).Logger()
		}
		for i := range 1000 {
			logOf(i).Info("routine")
			logOf(i).Warn("dropped", "reason", fmt.Sprint(i, " bytes"))
			logOf("noisy").Warn("undecodable", "omitted", uint64(1))
		}
		logOf("quiet").Warn("undecodable")
		logOf("rare").Warn("dropped", "reason", "damaged")
		logOf("sick").Error("disk")

		time.Sleep(2 * time.Minute)
		for range 8 {
			logOf("late").Warn("dropped")
		}
		q.Close()
		logOf("closed").Warn("dropped")

		for text, want := range map[string]int{
			"routine": 0, "bytes": 4, "omitted=996\n": 1, "noisy": 2, "noisy omitted=1997\n": 1,
			"quiet": 1, "rare": 1, "sick": 1, "late": 2, "late omitted=6\n": 1, "closed": 0,
			"\n": 11, "node=a": 11,
		} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, &out)
			}
		}
	})
}
