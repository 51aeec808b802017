package debug

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/contents"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// writerFields returns a function that gives the JSON members that describe the latest write of a listed entry.
func writerFields(n *gossip.Node, space string, kind model.Typed, prefix string) func(contents.Entry) string {
	nameOf := entryNamer(n, kind)
	if nameOf == nil {
		return func(e contents.Entry) string {
			writer, at, ok := n.LastWrite(space, e.Name)
			if !ok {
				return ""
			}
			expires, _ := n.Expiry(space, e.Name)
			return formatWrite(writer.Node, at, expires)
		}
	}

	// Only a custom model needs the scan.
	scanned := sync.OnceValue(func() map[string]*model.Update { return latestWrites(n, space, prefix, nameOf) })
	return func(e contents.Entry) string {
		u := e.Latest
		if u == nil {
			u = scanned()[e.Name]
		}
		if u == nil {
			return ""
		}
		var expires time.Time
		if u.Expires != 0 {
			expires = u.Expires.Reached()
		}
		return formatWrite(u.Replica.Node, u.Time.Time(), expires)
	}
}

func formatWrite(writer string, at, expires time.Time) string {
	fields := fmt.Sprintf(`,"writer":%s,"time":%s`, encode(writer), encode(rfc3339(at)))
	if !expires.IsZero() {
		fields += fmt.Sprintf(`,"expires":%s`, encode(rfc3339(expires)))
	}
	return fields
}

// A namer returns the name under which a model lists the value in u. The result ok is false if the value is hidden.
type namer func(u *model.Update) (name string, ok bool)

// entryNamer returns the namer for a type whose values each have one writer, but cannot be found by Node.LastWrite.
// It returns nil for other types.
func entryNamer(n *gossip.Node, kind model.Typed) namer {
	if kind == nil {
		return nil
	}
	switch kind.Type() {
	case "presence":
		return func(u *model.Update) (string, bool) { return model.PresenceOwner(u).Node, true }
	case "register":
		return func(u *model.Update) (string, bool) { return string(u.Key), true }
	case "log":
		return func(u *model.Update) (string, bool) { return fmt.Sprintf("%v:%d", u.Replica, u.Version), true }
	case "presencemap":
		isReplaced := parts.Of(n).ReplacedProcesses()
		return func(u *model.Update) (string, bool) {
			key, owner, ok := model.PresenceMapEntry(u)
			return key + "@" + owner.Node, ok && !isReplaced(owner)
		}
	}
	return nil
}

// latestWrites returns the latest value of each entry whose name has the prefix. It scans the space's updates.
func latestWrites(n *gossip.Node, space, prefix string, nameOf namer) map[string]*model.Update {
	latest := map[string]*model.Update{}
	checkExpiry := parts.Of(n).ExpiryCheck(space)
	for u := range parts.Of(n).Updates(space) {
		hasExpired, _ := checkExpiry(u)
		if u.IsTombstone() || hasExpired {
			continue
		}
		name, ok := nameOf(u)
		if !ok || !strings.HasPrefix(name, prefix) {
			continue
		}
		if other := latest[name]; other == nil || other.Time < u.Time {
			latest[name] = new(*u)
		}
	}
	return latest
}
