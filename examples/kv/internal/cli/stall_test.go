package cli

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestStallTimerOutlastsSuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		s := &stallTimer{cancel: cancel}
		s.start(time.Minute)
		s.timer.Reset(time.Hour) // the timers of a suspended process fire when it resumes
		time.Sleep(time.Hour + 30*time.Second)
		if err := context.Cause(ctx); err != nil {
			t.Fatalf("half a timeout after resuming: got %v, want no error", err)
		}
		time.Sleep(30 * time.Second)
		if err := context.Cause(ctx); !errors.Is(err, stallError(time.Minute)) {
			t.Errorf("a whole timeout after resuming: got %v, want a stall of a minute", err)
		}
	})
}
