//go:build long && unix

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	view "github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

// In a rolling restart at new addresses, no daemon is ever listed as failed, and none that has departed
// is listed as alive again.
func TestRollingRestartAtNewAddresses(t *testing.T) {
	const (
		size = 10
		// detection is longer than the default detector takes to declare a silent address failed.
		detection = 8 * time.Second
	)
	var (
		procs, all []*process
		watchers   sync.WaitGroup
		done       = make(chan struct{})
	)
	defer watchers.Wait()
	defer close(done)
	start := func(i int, args ...string) *process {
		p := startDaemon(t, fmt.Sprint("n", i), args...)
		all = append(all, p)
		watchers.Go(func() { p.watchMembers(done) })
		return p
	}
	procs = append(procs, start(0))
	for i := 1; i < size; i++ {
		procs = append(procs, start(i, "-join", procs[0].gossip))
	}
	waitForMembers(t, procs)

	for i, p := range procs {
		if code := p.Stop(syscall.SIGTERM); code != 0 {
			t.Fatalf("%s exited with status %d, want 0", p.name, code)
		}
		procs[i] = start(i, "-join", procs[(i+size/2)%size].gossip)
		eventuallyAll(t, "readiness", procs[i:i+1], func(p *process) error {
			if code, body, err := p.do("GET", "/readyz", nil); code != 200 {
				return fmt.Errorf("%s: /readyz = %d %s", p.name, code, errorOrBody(err, body))
			}
			return nil
		})
	}
	time.Sleep(detection) // the watchers must see nothing wrong meanwhile

	eventuallyAll(t, "every daemon lists the new addresses", procs, func(p *process) error {
		members, err := p.members()
		if err != nil {
			return err
		}
		if len(members) != size {
			return fmt.Errorf("%s lists %v, want %d members", p.name, members, size)
		}
		for i, m := range members {
			if m.Addr != procs[i].gossip || m.State != "alive" {
				return fmt.Errorf("%s lists %+v, want it alive at %s", p.name, m, procs[i].gossip)
			}
		}
		return nil
	})
	for _, p := range all { // a state can be too brief for polling
		for line := range strings.Lines(p.Stderr.String()) {
			if strings.Contains(line, "state=failed") {
				t.Errorf("%s at %s logged %s", p.name, p.gossip, line)
			}
		}
	}
}

func (p *process) members() (members []view.Member, err error) {
	code, body, err := p.do("GET", "/v1/members", nil)
	if err != nil || code != 200 {
		return nil, fmt.Errorf("%s: /v1/members = %d %s", p.name, code, errorOrBody(err, body))
	}
	err = json.Unmarshal(body, &members)
	return members, err
}

// watchMembers polls the daemon's member list until the daemon exits or done is closed. It fails the
// test if a member is listed as failed, or is listed again after it has left or been replaced. It tells the
// processes of one name apart by their addresses.
func (p *process) watchMembers(done <-chan struct{}) {
	seen := map[string][]view.Member{} // by name, the entries in order
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		members, _ := p.members() // it fails while the daemon stops
		for _, m := range members {
			before := seen[m.Name]
			if len(before) > 0 && before[len(before)-1] == m {
				continue
			}
			seen[m.Name] = append(before, m)
			returned := slices.ContainsFunc(before, func(old view.Member) bool {
				return old.Addr == m.Addr && (old.State == "left" || before[len(before)-1].Addr != m.Addr)
			})
			if m.State == "failed" || returned {
				p.t.Errorf("%s at %s has listed in turn %+v; want no failure, and no process that returns", p.name, p.gossip, seen[m.Name])
				return
			}
		}
		select {
		case <-tick.C:
		case <-p.Exited:
			return
		case <-done:
			return
		}
	}
}
