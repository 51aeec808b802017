// Package testutil holds the helpers that tests in real time share.
package testutil

import (
	"errors"
	"testing"
	"time"
)

// Timeout bounds every wait in real time. It is far longer than any wait needs, even on a busy
// machine under the race detector, so a test that reaches it has found a hang.
const Timeout = time.Minute

// Polling starts fast, for conditions that hold almost at once, and then backs off, so that many
// waiting tests leave the processor to the code that they wait for.
const (
	minPoll = 100 * time.Microsecond
	maxPoll = 20 * time.Millisecond
)

var errFalse = errors.New("the condition is false")

// Eventually polls cond until it returns true or a nil error. After [Timeout] it fails the test
// with what and the last error. It must be called from the test's goroutine.
func Eventually[F func() bool | func() error](t testing.TB, what string, cond F) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for pause := minPoll; ; pause = min(2*pause, maxPoll) {
		err := check(cond)
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out after %v waiting for %q: %v", Timeout, what, err)
		}
		time.Sleep(pause)
	}
}

// check calls a condition of either kind, and returns nil if it holds.
func check(cond any) error {
	if f, ok := cond.(func() error); ok {
		return f()
	}
	if !cond.(func() bool)() {
		return errFalse
	}
	return nil
}

// SkipIfShort skips a slow test if -short is set. CI sets it when it runs the race detector.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
