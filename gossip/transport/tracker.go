package transport

// Trackable is a Transport that tells which members have changed. Of a transport that does not, a node compares
// whole lists of members at each change, which takes long in a large cluster.
type Trackable interface {
	Transport
	// TrackMembers returns a new Tracker of what Members lists. The caller must stop it.
	TrackMembers() Tracker
}

// Tracker follows the list of members for one goroutine. Its methods do not wait.
type Tracker interface {
	// Changes returns what has changed since the last call, and at first all members, this node included.
	// The channel is closed at the next change.
	Changes() (Changes, <-chan struct{})
	// Stop frees the tracker. It is not used after that.
	Stop()
}

// Changes says how a list of members differs from an earlier one. No name is in it twice. The slices are in
// any order, and belong to the receiver.
type Changes struct {
	Members   []Member // who is new or may have changed, as listed now
	Forgotten []string // who is no longer listed
}
