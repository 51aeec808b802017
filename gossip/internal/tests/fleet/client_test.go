//go:build long

package fleet

import (
	"context"
	"fmt"
	"time"
)

const (
	initialRecords = 50 // they make up dataBytes, and are never deleted
	sessionTTL     = 20 * time.Second
)

// load writes the data that makes a catch-up take time.
func (f *fleet) load() {
	pods := f.running()
	for i := range initialRecords {
		p := pods[i%len(pods)]
		f.check(p, "Set", f.oracle.create(f.t.Context(), p, dataBytes/initialRecords))
	}
}

// startClient sends requests to random ready pods until stop is called.
func (f *fleet) startClient() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan struct{})
	f.tasks.Go(func() {
		defer close(done)
		for ctx.Err() == nil {
			f.request()
			time.Sleep(f.between(0, 2*time.Second))
		}
	})
	return func() {
		cancel()
		<-done
	}
}

func (f *fleet) request() {
	pods := f.pods((*pod).isServing)
	if len(pods) == 0 {
		return
	}
	p := pods[f.intN(len(pods))]
	err := f.within(10*time.Second, func(ctx context.Context) error {
		switch f.intN(3) {
		case 0:
			return f.oracle.create(ctx, p, 20)
		case 1:
			return f.oracle.deleteOne(ctx, p, initialRecords)
		default: // overwrites make a pod dirty while it catches up
			return p.sessions.SetTTL(ctx, fmt.Sprint("session-", f.intN(4)), p.name, sessionTTL)
		}
	})
	if p.isRunning() {
		f.check(p, "a write", err)
	}
}
