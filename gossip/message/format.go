package message

// Format identifies the features that a message may use. Each format adds something that earlier
// releases cannot decode. See gossip/docs/wire-format.md.
type Format uint8

// The formats, oldest first. A node that supports a format also supports all earlier ones.
const (
	// FormatBase is supported by every node.
	FormatBase Format = iota
	// FormatRanges adds ReplicaHash.From.
	FormatRanges
	// FormatClocks adds Message.Clock and Message.Time.
	FormatClocks
	// FormatNotes adds the RPC kinds [Ask] and [Answer].
	FormatNotes
	// FormatSketch adds Digest.Sketch.
	FormatSketch
	// FormatProofs adds signatures to updates.
	FormatProofs
	// FormatJoin adds seats, Retirement.Retracted, and the repair phases [RepairJudge] and
	// [RepairVerdict].
	FormatJoin

	// Formats is the number of formats.
	Formats
)
