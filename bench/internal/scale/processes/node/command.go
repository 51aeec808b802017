package node

import (
	"encoding/binary"
	"io"
	"os"
	"time"
)

const (
	// LeaveTimeout is how long a node may take to leave.
	LeaveTimeout = time.Minute

	// CountInterval is how often a node counts its updates after a [Count] or [Await] command.
	CountInterval = 500 * time.Millisecond
)

// An Op is the kind of a command. The memberlist program has no data, and accepts only Leave.
type Op uint8

const (
	Leave  Op = iota // leave the cluster gracefully, and exit
	Set              // write the key
	Delete           // delete the key
	Watch            // from now on, report an Arrived event for each key
	Count            // from now on, report a Counted event when the number of updates changes
	Await            // report a Collected event once nothing remains of ended processes
)

// A Command is an instruction from the benchmark to a node.
type Command struct {
	Op  Op
	Key uint32 // for Set and Delete
}

// WriteCommand writes a command to a node's standard input.
func WriteCommand(w io.Writer, c Command) error { return binary.Write(w, binary.LittleEndian, c) }

// readCommands passes on the commands from standard input, and ends the process when that ends.
func readCommands(commands chan<- Command) {
	for {
		var c Command
		if err := binary.Read(os.Stdin, binary.LittleEndian, &c); err != nil {
			os.Exit(0)
		}
		commands <- c
	}
}
