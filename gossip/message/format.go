package message

// Format says what a message may contain that earlier releases cannot read. Package wire
// has the rules of how formats come and go.
type Format uint8

// The formats, oldest first. Who reads one reads all before it.
const (
	FormatBase   Format = iota // what every node reads
	FormatRanges               // a ReplicaHash has a From
	FormatClocks               // a message has a Clock and a Time
	FormatNotes                // there are the kinds Ask and Answer
	FormatSketch               // a digest may be a Sketch
	FormatProofs               // updates have proofs of who wrote them
	FormatJoin                 // adds verdicts in repairs, and seats

	Formats // how many there are
)
