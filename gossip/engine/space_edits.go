package engine

import "github.com/insecure-scuttlebutt/scuttlebutt/model"

// An editMarker tells a model.Map where each edit begins and ends, so that readers without the lock
// see it at once (R15). It uses Prepare: an update with only a Time begins an edit, and an empty
// update ends it.
//
// A model that wraps a Map is not told, because its Apply may expect Get to return the new value.
type editMarker struct {
	space  *space       // the space of the current edit, or nil
	notice model.Update // its Time is that of the current edit
}

// mark must be called just before next[0] is applied to s. The rest of next holds the updates of
// the same replica that follow it. The caller must call end before the engine's call returns.
func (m *editMarker) mark(s *space, next []*model.Update) {
	u := next[0]
	if m.space == s && m.notice.Time == u.Time {
		return
	}
	m.end()

	beginsEdit := len(next) > 1 && next[1].Time == u.Time
	if beginsEdit && s.model != nil && s.retainer.isPlainMap {
		m.space = s
		m.notice.Time = u.Time
		s.preparer.Prepare(&m.notice)
	}
}

// end ends the current edit, if there is one.
func (m *editMarker) end() {
	if m.space == nil {
		return
	}
	m.notice.Time = 0
	m.space.preparer.Prepare(&m.notice)
	m.space = nil
}
