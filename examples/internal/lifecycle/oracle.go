//go:build long || system

package lifecycle

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// AwaitState waits until every member has exactly the recorded keys and pins, and knows the running stores.
func (c *Cluster) AwaitState() {
	c.t.Helper()
	deadline := time.Now().Add(45 * time.Second) // longer than the time between the rounds of an idle group
	for _, m := range c.Members {
		for d := diff(c.stateOf(m), c.want); len(d) > 0; d = diff(c.stateOf(m), c.want) {
			if time.Now().After(deadline) {
				c.t.Fatalf("%s has %d wrong keys, including:\n%s", m.name, len(d), strings.Join(d[:min(len(d), 10)], "\n"))
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func diff(got, want state) (lines []string) {
	for name := range want {
		for key, value := range want[name] {
			if got[name][key] != value {
				lines = append(lines, fmt.Sprintf("%s: %s is %.10q, want %.10q", name, key, got[name][key], value))
			}
		}
		for key, value := range got[name] {
			if _, ok := want[name][key]; !ok {
				lines = append(lines, fmt.Sprintf("%s: %s is %.10q, want it deleted", name, key, value))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// CheckCopies checks, without waiting, that the disks of the running members have at least the requested number
// of intact copies of each blob, or at least limit if that is lower.
func (c *Cluster) CheckCopies(limit int) {
	c.t.Helper()
	for name, put := range c.blobs {
		var holders []string
		for _, m := range c.Members {
			path := filepath.Join(m.dir, "blobs", c.want["pins"][name])
			_, incomplete := os.Stat(path + ".complete")
			if data, err := os.ReadFile(path + ".data"); incomplete == nil && err == nil && bytes.HasPrefix(data, put.Content) {
				holders = append(holders, m.name)
			}
		}
		if want := min(put.Copies, limit); len(holders) < want {
			c.t.Fatalf("%s is on the disks of %v, want at least %d copies", name, holders, want)
		}
	}
}

// Check calls AwaitState, and then reads every blob on every member. That adds copies, which would hide a
// later loss of these blobs.
func (c *Cluster) Check() {
	c.t.Helper()
	c.AwaitState()
	for _, m := range c.Members {
		for name, put := range c.blobs {
			var got []byte
			c.do(m, &got, command{Op: "Get", Key: name})
			if !bytes.Equal(got, put.Content) {
				c.t.Fatalf("%s: %s has %d bytes of %.12q, want %d of %.12q", m.name, name, len(got), got, len(put.Content), put.Content)
			}
		}
	}
}
