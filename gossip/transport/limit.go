package transport

// ProblemLimit means that the node has used at least 80% of a limit that a cluster can reach as it ages.
// The node reports it, not the transport.
const ProblemLimit ProblemKind = "limit"
