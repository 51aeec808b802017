package gossip

import (
	"log/slog"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// trouble is what an operator should hear of when it happens, counted.
type trouble struct{ mismatches, damaged, forks, anew, resets uint64 }

func troubleOf(s engine.Stats) trouble {
	return trouble{s.Mismatches, s.Damaged, s.Forks, s.Anew, s.Resets}
}

func (t *trouble) sum() uint64 { return t.mismatches + t.damaged + t.forks + t.anew + t.resets }

// noteTrouble logs what has happened since the last call, one line a second for each kind.
// order is held, mu is not.
func (n *Node) noteTrouble() {
	if n.engine.Mishaps() == n.trouble.sum() {
		return
	}
	was, now := n.trouble, troubleOf(n.engine.Stats())
	n.trouble = now
	for _, t := range []struct {
		level    slog.Level
		now, was uint64
		what     string
	}{
		{slog.LevelWarn, now.mismatches, was.mismatches, "state mismatch with a peer that has the same version vector: repairing"},
		{slog.LevelError, now.damaged, was.damaged, "an update or its entry in a model was corrupted in memory: repairing"},
		{slog.LevelError, now.forks, was.forks, "two different updates have the same ID: two processes are writing as the same replica; check for duplicate node names"},
		{slog.LevelWarn, now.anew, was.anew, "this node was retired while it was running: continuing as a new incarnation"},
		{slog.LevelInfo, now.resets, was.resets, "removed updates that the cluster deleted while this node was out of contact"},
	} {
		if t.now > t.was {
			n.lines.Limited(t.what, t.level, t.what, "total", t.now)
		}
	}
}
