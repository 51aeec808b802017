package driver

// Watcher buffers and coalesces changes for one watch until the watch's loop is ready for them. The
// [Host] does the waiting.
//
// A program may read the model after each event instead of applying it. So a watcher must still
// cause an event if a change is undone before the loop has taken it.
//
// The host calls one method at a time. Methods must return quickly, because they delay replication.
type Watcher interface {
	// Start is called once, before the methods below. The model does not change during the call, and
	// its state is the one that precedes the first change passed to Note.
	Start()
	// Note records a change. Changes arrive in the order in which they happened. The model does not
	// change during the call, so Note may read it, and must not lock it. The model already reflects
	// every change in the same batch as c.
	Note(c Change)
	// Take hands the recorded changes to the loop and reports whether there were any. The loop owns
	// them until the next call to Take. The model may change during the call, so Take must not read
	// it.
	Take() bool
	// Len returns the number of buffered entries, including those from the last Take.
	Len() int
}

// PrefixWatcher is a [Watcher] that needs only the changes to names with a prefix. A host may skip
// it for other changes, so that they cost nothing. Note must still ignore any that it receives.
type PrefixWatcher interface {
	Watcher
	// Prefix returns the prefix, and a function that returns the name that an update belongs to. It
	// is called once, before Start.
	//
	// The function must depend only on the update, and must be the same for all watchers of a space.
	// Its result may alias the update. The host applies it to the New update of a change, or to the
	// Old one if New is nil.
	Prefix() (prefix string, nameOf func(*Update) string)
}

// Change describes one local or remote change to a model's state: an update was added, replaced, or
// removed. Expired updates are not part of the state.
type Change struct {
	// New is the update that is now retained. It is nil if Old expired or was removed without a
	// replacement.
	New *Update
	// Old is the update that was replaced or removed, or nil if there was none. If New replaced
	// several updates, Old is the first.
	Old *Update
}

// Latest returns c.New, or c.Old if there is no new update.
func (c Change) Latest() *Update {
	if c.New != nil {
		return c.New
	}
	return c.Old
}

// MemberWatcher is a [Watcher] that also receives changes of membership.
type MemberWatcher interface {
	Watcher
	// NoteMember records that the [Standing] of node has changed. It is called under the same
	// conditions as Note.
	NoteMember(node string)
}
