// Package calls tests that every call keeps its promise when it is repeated, fails, is canceled, or
// meets a node that is stopping.
//
// The table in table_test.go has a row for each exported method that writes or waits, in the
// packages gossip, model, group, blob, and sealed. A row states only where the method differs from
// the common rules. Each row runs in every way of ways_test.go that applies to it, on two nodes
// with directories and the real transport, in virtual time.
//
// The oracle does not ask the node what it has stored. A disk that has hung since before a change
// cannot have that change, so the call must not return nil. After the disk resumes, the test copies
// the directory as a crash would leave it, and starts a node from the copy.
//
// Under the race detector, virtual time has only one processor. TestWritesInParallel therefore also
// makes all writes at once in real time.
package calls
