package transport

// Trackable is a [Transport] that reports membership changes incrementally. With other transports,
// a node compares whole member lists after every change, which is slow in a large cluster.
type Trackable interface {
	Transport
	// TrackMembers returns a new [Tracker] for the list that Members returns. The caller must stop
	// it.
	TrackMembers() Tracker
}

// Tracker reports changes to a member list. It is used by one goroutine, and its methods do not
// block.
type Tracker interface {
	// Changes returns the changes since the previous call. The first call returns all members,
	// including the local node. The returned channel is closed at the next change.
	Changes() (Changes, <-chan struct{})
	// Stop releases the tracker, which must not be used afterward.
	Stop()
}

// Changes is the difference between two versions of a member list. Each name appears at most once.
// The slices are unordered, and the caller owns them.
type Changes struct {
	// Members holds the current entries of the members that are new or may have changed.
	Members []Member
	// Forgotten holds the names of the members that are no longer listed.
	Forgotten []string
}
