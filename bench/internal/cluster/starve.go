package cluster

import (
	"context"
	"os/exec"
	"runtime"
	"sync"
	"time"
)

const hogsPerCPU = 8

// Starve keeps all CPUs busy with other processes for d. It needs a Unix shell.
func Starve(ctx context.Context, d time.Duration) error {
	hogging, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var all sync.WaitGroup
	defer all.Wait()
	for range hogsPerCPU * runtime.NumCPU() {
		// The shell loop also ends if this process exits.
		hog := exec.CommandContext(hogging, "sh", "-c", "while kill -0 $PPID; do :; done")
		if err := hog.Start(); err != nil && hogging.Err() == nil {
			cancel()
			return err
		} else if err == nil {
			all.Go(func() { _ = hog.Wait() }) // it is killed
		}
	}
	<-hogging.Done()
	return ctx.Err()
}
