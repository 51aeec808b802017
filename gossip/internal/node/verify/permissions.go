package verify

import (
	"log/slog"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Rules reports whether a node may write to a space at a given time. Nil rules permit every write.
type Rules func(node, space string, at time.Time) bool

// Permit applies the rules to a write. Every node may write to the library's own spaces.
func (r Rules) Permit(node, space string, at time.Time) bool {
	return r == nil || strings.HasPrefix(space, core.ReservedPrefix) || r(signerOf(node), space, at)
}

// ForEngine returns the rules in the form that the engine of the node named self needs, or nil if r
// is nil.
func (r Rules) ForEngine(self string, log *logqueue.Queue) engine.Rights {
	if r == nil {
		return nil
	}
	return &permissions{self: self, rules: r, log: log}
}

type permissions struct {
	self  string
	rules Rules
	log   *logqueue.Queue
}

// Refuses implements engine.Rights. It logs only remote updates, because a local writer gets an error.
func (p *permissions) Refuses(u *model.Update) bool {
	if p.rules.Permit(u.Replica.Node, u.Space, u.Time.Time()) {
		return false
	}
	if author, at := signerOf(u.Replica.Node), u.Time.Time(); author != p.self {
		p.log.Limited("unauthorized", slog.LevelWarn, "update ignored: Config.MayWrite does not permit its author to write to the space", "author", author, "space", u.Space, "written", at)
	}
	return true
}
