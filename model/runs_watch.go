package model

import (
	"bytes"
	"context"
	"iter"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// TextChange describes a local or remote edit to one text in a [Text].
type TextChange struct {
	Text    string // name of the text
	At      int    // rune index at which the edit starts
	Removed int    // number of runes removed
	Added   string // text inserted
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
}

// Watch returns an iterator over local and remote edits to the texts. With [WatchConfig].State set,
// applying the edits in order reproduces the texts:
//
//	for c := range notes.Watch(ctx, model.WatchConfig{State: true}) {
//		mine[c.Text] = slices.Replace(mine[c.Text], c.At, c.At+c.Removed, []rune(c.Added)...)
//	}
//
// A slow loop receives the net effect of several edits. In other respects Watch behaves like
// [Map.Watch]. The watch keeps the last version of each text that it reported, sharing memory with
// the current version wherever the two agree.
func (m *Text) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[TextChange] {
	return func(yield func(TextChange) bool) {
		end := cfg.stateEndFunc(func() bool { return yield(TextChange{StateEnd: true}) })
		m.runs.watch(ctx, m.author.host, cfg, end, func(name string, e sequence.Edit[runData], more bool) bool {
			var b strings.Builder
			for _, s := range e.Added {
				b.WriteString(s.Run.Data.text(s.From, s.To))
			}
			return yield(TextChange{Text: name, At: e.At, Removed: e.Removed, Added: b.String(), More: more})
		})
	}
}

// runsChange holds the edits to one sequence.
type runsChange struct {
	name  string
	edits []sequence.Edit[runData]
}

// watch runs a watch loop. It passes each edit to yield, along with whether the batch continues.
func (r *runStore) watch(ctx context.Context, h Host, cfg WatchConfig, end func() bool, yield func(name string, e sequence.Edit[runData], more bool) bool) {
	if h == nil {
		return
	}
	w := &stateWatcher[sequence.List[runData]]{
		keys: func() []string { return r.sortedNames(cfg.Prefix) },
		key: func(u *Update) (string, bool) {
			at, _ := r.find(u)
			return strings.Clone(at.name), at.valid && strings.HasPrefix(at.name, cfg.Prefix)
		},
		read: func(name string) (sequence.List[runData], bool) {
			list := r.byName.Get(name).snapshot()
			return list, list.Len() > 0
		},
		equal:    func(_ string, a, b sequence.List[runData]) bool { return a.Identical(b) },
		initial:  cfg.State,
		yieldEnd: end,
	}
	watchStates(ctx, h, w, w, func(c stateChange[sequence.List[runData]]) (runsChange, bool) {
		edits := sequence.Diff(c.old, c.current, sameElements)
		return runsChange{c.key, edits}, len(edits) > 0
	}, func(c runsChange, more bool) bool {
		for i, e := range c.edits {
			if !yield(c.name, e, more || i < len(c.edits)-1) {
				return false
			}
		}
		return true
	})
}

// sameElements reports whether the elements of one insert are a prefix of the other's.
func sameElements(a, b *sequence.Run[runData]) bool {
	if a == b {
		return true
	}
	u, v := a.Data.insert.Load(), b.Data.insert.Load()
	return u.Kind == v.Kind && (bytes.HasPrefix(u.Value, v.Value) || bytes.HasPrefix(v.Value, u.Value))
}
