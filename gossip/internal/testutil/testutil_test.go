package testutil_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// recorder records a fatal failure instead of failing the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestEventually(t *testing.T) {
	after := func(d time.Duration) func() bool {
		end := time.Now().Add(d)
		return func() bool { return !time.Now().Before(end) }
	}
	for _, tt := range []struct {
		name    string
		wait    func(testing.TB)
		took    time.Duration
		failure string
	}{
		{"true at once", func(t testing.TB) { testutil.Eventually(t, "it", after(0)) }, 0, ""},
		{"true later", func(t testing.TB) { testutil.Eventually(t, "it", after(time.Second)) }, time.Second, ""},
		{"no error", func(t testing.TB) { testutil.Eventually(t, "it", func() error { return nil }) }, 0, ""},
		{"never true", func(t testing.TB) { testutil.Eventually(t, "it", after(time.Hour)) }, testutil.Timeout, `"it": the condition is false`},
		{"always an error", func(t testing.TB) {
			testutil.Eventually(t, "it", func() error { return errors.New("3 of 4 keys") })
		}, testutil.Timeout, `"it": 3 of 4 keys`},
	} {
		bubble.Test(t, func(t *testing.T) {
			r, begin, done := &recorder{TB: t}, time.Now(), make(chan struct{})
			go func() {
				defer close(done)
				tt.wait(r)
			}()
			<-done
			if took := time.Since(begin); took < tt.took || took > tt.took+20*time.Millisecond {
				t.Errorf("%s: took %v, want %v", tt.name, took, tt.took)
			}
			if (r.failure == "") != (tt.failure == "") || !strings.Contains(r.failure, tt.failure) {
				t.Errorf("%s: failure %q, want %q", tt.name, r.failure, tt.failure)
			}
		})
	}
}
