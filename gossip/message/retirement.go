package message

import "github.com/insecure-scuttlebutt/scuttlebutt/clock"

// Retirement is what is over of a node. It only grows; what two nodes know of a
// third is merged.
type Retirement struct {
	Node string
	// Gone: lives up to this epoch never write again. The node left in order, or
	// somebody declared it lost. 0: none.
	Gone uint64
	// Final is the last version of the life Gone that counts.
	Final clock.Version
	// Retracted says that the node itself has issued its updates after Final again, with corrected
	// times, so they must be removed. Otherwise a node that has later updates raises Final. It is
	// false before FormatJoin.
	Retracted bool
	// Vanished are the epochs of lives of which no member retains anything, and all know
	// everything: nobody needs to know any more that they were. Ascending.
	Vanished []uint64
	// Before stands for the oldest of them: all lives up to it have vanished, but those
	// Kept. 0: none. A node that was away for so long that it does not know of these
	// loses what it alone knows of such a life.
	Before uint64
	Kept   []uint64 // ascending
	// Proof names what the members agreed on when the last of them vanished: who had
	// reported that knows what it missed, if anything.
	Proof uint64
}
