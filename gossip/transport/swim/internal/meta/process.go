package meta

import "encoding/binary"

// A Process is one run of a node. Its rank orders it among the processes with the same name.
//
// Start times alone cannot order processes. Clocks differ between machines, and a process that started
// later may be a duplicate that must not displace the original. A process therefore announces which
// process it supersedes. Once it finds that another one has ended or must give up the name, it
// publishes the other's rank as After, which also raises its own rank above that value.
type Process struct {
	// Incarnation is zero for a plain memberlist node, whose processes cannot be told apart.
	Incarnation [IncarnationSize]byte
	// After is the highest rank that the process supersedes, or 0.
	After uint64
	// Tracks is false for a plain memberlist node, which never supersedes a process.
	Tracks bool
}

// ProcessOf returns the process that published the given metadata.
func ProcessOf(meta []byte) Process {
	d := DetailsOf(meta)
	return Process{Incarnation: IDOf(meta), After: d.After, Tracks: d.Tracks}
}

// IDOf returns the Incarnation of [ProcessOf]. Unlike [Incarnation], it returns zeros if there is
// none.
func IDOf(meta []byte) (incarnation [IncarnationSize]byte) {
	if len(meta) >= IncarnationSize {
		incarnation = [IncarnationSize]byte(meta)
	}
	return incarnation
}

// Rank returns the start time of p in Unix nanoseconds, or After + 1 if that is greater.
func (p Process) Rank() uint64 { return max(binary.BigEndian.Uint64(p.Incarnation[:]), p.After+1) }

// Supersedes reports whether p has announced that it replaces another process. Two processes cannot
// supersede each other, because a process's rank always exceeds its After.
func (p Process) Supersedes(other Process) bool { return p.After >= other.Rank() }
