package gossip

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/persist"
)

// StableName returns the name of the node that dir belongs to. Use it as [Config.Name] if the program sets
// [Config.Dir], but its own names are random or its host name changes. The node then returns from a crash
// as the same member, and leaves no failed one for [Node.Confirm] to wait for.
//
// If dir is new, StableName creates it and gives it the name initial, or a random name if initial is empty.
// The name survives [Config.Refill]. A copy of the directory has the same name, so use [Restore] to make
// another node from the same data.
//
// Call StableName before [Start] or Restore. It returns [ErrLocked] if a node is using dir, [ErrNewer], or
// a file system error.
func StableName(dir, initial string) (string, error) {
	if dir == "" {
		return "", errors.New("gossip: StableName: a directory is required")
	}
	initial = cmp.Or(initial, strings.ToLower(rand.Text()[:16])) // 80 bits, and a valid DNS label
	if err := (Config{Name: initial}).Validate(); err != nil {
		return "", err
	}
	name, err := persist.Name(dir, initial)
	if err != nil {
		return "", fmt.Errorf("gossip: StableName: %w", err)
	}
	return name, nil
}
