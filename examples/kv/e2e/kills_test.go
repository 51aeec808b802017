//go:build long || race

// CI runs these tests only with the race detector.

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

var kills = flag.Int("kills", 2, "number of rounds in which TestKilledWithData kills daemons")

// Daemons with -data are killed, one or all at once, while clients write. Afterward, every daemon
// reflects each PUT and DELETE that was acknowledged.
func TestKilledWithData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var procs []*process
	args := []string{}
	for _, name := range []string{"a", "b", "c"} {
		procs = append(procs, startDaemon(t, name, append(args, "-data", filepath.Join(dir, name))...))
		args = []string{"-join", procs[0].gossip}
	}
	procs[0].args = append(procs[0].args, "-join", procs[1].gossip)
	waitForMembers(t, procs)
	want := map[string]string{} // an empty value means deleted
	delays := rand.New(rand.NewPCG(1, 0))
	for round := range *kills {
		written := make([]map[string]string, len(procs))
		var writers sync.WaitGroup
		for i, p := range procs {
			written[i] = map[string]string{}
			writers.Go(func() { // stops early if the daemon is killed
				r := rand.New(rand.NewPCG(uint64(round), uint64(i)))
				for n := range 400 {
					key, value := fmt.Sprintf("%s/%d", p.name, r.IntN(50)), fmt.Sprintf("%d.%d", round, n)
					method, code := "PUT", 0
					if n%5 == 4 {
						method, value = "DELETE", ""
					}
					code, _, err := p.do(method, "/v1/kv/"+url.PathEscape(key), []byte(value))
					if err != nil || code != 204 {
						written[i][key] = "?" // the outcome is unknown
						return
					}
					written[i][key] = value
				}
			})
		}
		time.Sleep(time.Duration(50+delays.IntN(200)) * time.Millisecond) // the kill may come at any time
		victims := procs[round%3 : round%3+1]
		if round%2 == 1 {
			victims = procs
		}
		for _, p := range victims {
			if err := p.Cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
		}
		writers.Wait()
		for _, p := range victims {
			<-p.Exited
			p.start()
		}
		for _, keys := range written {
			maps.Copy(want, keys)
		}
		eventuallyAll(t, "all acknowledged writes", procs, func(p *process) error {
			var errs []error
			for key, value := range want {
				if value != "?" {
					errs = append(errs, p.checkValue(key, value))
				}
			}
			return errors.Join(errs...)
		})
	}
}
