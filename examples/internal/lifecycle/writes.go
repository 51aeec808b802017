//go:build long || system

package lifecycle

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

func (c *Cluster) unique(prefix string) string {
	c.serial++
	return fmt.Sprintf("%s%05d", prefix, c.serial)
}

// planWrites records and returns commands with which m creates, overwrites, and deletes keys in every map.
func (c *Cluster) planWrites(m *Member) (commands []command) {
	c.t.Helper()
	set := func(name, key string) {
		c.want[name][key] = c.unique("value") + strings.Repeat(".", 500)
		commands = append(commands, command{Op: "Set", Map: name, Key: key, Value: c.want[name][key]})
	}
	got := c.stateOf(m)
	for _, name := range []string{"node", "stored", "memory"} { // the copy that is easiest to lose is written last
		for range 200 {
			set(name, c.unique("key"))
		}
		for i, key := range upToDate(got[name], c.want[name]) {
			switch i % 20 {
			case 0:
				delete(c.want[name], key)
				commands = append(commands, command{Op: "Delete", Map: name, Key: key})
			case 1:
				set(name, key)
			}
		}
	}
	return commands
}

// upToDate returns the sorted keys whose last write a member has. Its next write to them is certain to win.
func upToDate(got, want map[string]string) (keys []string) {
	for key, value := range got {
		if want[key] == value {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// PutBlobs has a member replace one blob, unpin another, and add two for each number of copies up to maxCopies.
func (c *Cluster) PutBlobs(m *Member, maxCopies int) {
	c.t.Helper()
	if names := upToDate(c.stateOf(m)["pins"], c.want["pins"]); len(names) >= 2 {
		replaced, unpinned := names[0], names[len(names)-1]
		c.put(m, replaced, maxCopies, 1<<20+100) // two chunks
		c.do(m, nil, command{Op: "Unpin", Key: unpinned})
		delete(c.want["pins"], unpinned)
		delete(c.blobs, unpinned)
	}
	for i := range 2 * maxCopies {
		c.put(m, c.unique("blob"), 1+i/2, 10_000)
	}
}

func (c *Cluster) put(m *Member, name string, copies, size int) {
	c.t.Helper()
	word := []byte(c.unique("content"))
	c.blobs[name] = command{Op: "Put", Key: name, Copies: copies, Content: bytes.Repeat(word, size/len(word))}
	var ref string
	c.do(m, &ref, c.blobs[name])
	c.want["pins"][name] = ref
}
