//go:build long || race

package group_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A reissuingHost imitates a node that is reissuing an update: RLock returns only after the update
// has been applied again.
type reissuingHost struct {
	model.Host
	directory model.Model
	update    *model.Update
}

func (h reissuingHost) RLock() int {
	h.directory.Apply(h.update)
	return 0
}

func (reissuingHost) RUnlock(int) {}

func (h reissuingHost) Attached() model.Model { return h.directory }

func (reissuingHost) Seed() uint64 { return 0 }

func TestDirectoryWaitsForReissuedEntry(t *testing.T) {
	const key, emptyEntry = "g\x00a", "\x80"
	u := &model.Update{Key: []byte(key), Value: []byte(emptyEntry)}
	d, has := group.NewDirectory()
	fixture.Must(t, d.Bind(reissuingHost{directory: d, update: u}))
	d.Apply(u)
	d.Discard(u)

	if !has(key) {
		t.Error("the directory missed an entry that was being reissued")
	}
}
