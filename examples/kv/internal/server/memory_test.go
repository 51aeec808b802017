package server

import (
	"testing"
	"testing/synctest"
	"time"
)

// A release can take a long time if the machine is overloaded or the process is suspended. That must not keep the
// daemon from returning memory afterward.
func TestSlowReleaseDelaysNextOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := memoryReleaser{lastDuration: time.Hour}
		r.schedule()
		time.Sleep(30 * time.Second)
		synctest.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.pending {
			t.Error("the next run has not started after 30 seconds")
		}
	})
}
