package gossip

import (
	"log/slog"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var descUnauthorized = desc("unauthorized_updates_total", "Updates ignored because Config.MayWrite does not permit their author to write to the space.")

// rights is Config.MayWrite as the engine asks it.
type rights struct {
	self     string
	mayWrite func(node, space string, at time.Time) bool
	lines    *logqueue.Queue
}

// rightsOf returns who may write, nil if all may.
func rightsOf(cfg Config) engine.Rights {
	if cfg.MayWrite == nil {
		return nil
	}
	return &rights{cfg.Name, cfg.MayWrite, logqueue.New(cfg.Logger)}
}

// mayWrite reports whether what somebody wrote to a space counts, by the rules of a node. All nodes may write to
// a node's own spaces.
func mayWrite(rules func(node, space string, at time.Time) bool, node, space string, at time.Time) bool {
	return rules == nil || strings.HasPrefix(space, reserved) || rules(signerOf(node), space, at)
}

// Refuses reports whether an update does not count, and logs that, unless the writer is this node: it gets an
// error.
func (r *rights) Refuses(u *model.Update) bool {
	if mayWrite(r.mayWrite, u.Replica.Node, u.Space, u.Time.Time()) {
		return false
	}
	if author, at := signerOf(u.Replica.Node), u.Time.Time(); author != r.self {
		r.lines.Limited("unauthorized", slog.LevelWarn, "update ignored: Config.MayWrite does not permit its author to write to the space", "author", author, "space", u.Space, "written", at)
	}
	return true
}
