// Package mlwire holds everything that depends on the internals of hashicorp/memberlist: its message
// types, its framing and encryption, the text of its log lines and errors, and its unexported state.
// Package swim uses it to decrypt and validate every message before memberlist sees it.
//
// # Upgrading memberlist
//
// This package was written against v0.7.0. With a new version, compare its source with these files:
//
//   - message.go: the message type numbers, the checksum and compound headers, the Nodes and
//     UserStateLen fields of a push/pull header, and the size limit of a member list. Messages must
//     still be flat MessagePack maps, and a message type that memberlist now sends must be allowed.
//   - envelope.go: the label header, encryption version 1 and its authenticated data, and the bytes
//     that memberlist adds to a packet beyond UDPBufferSize. No new message type may equal markType.
//   - reader.go: each side of a connection must still write one message, in one call to Write.
//   - sender.go: a push/pull header must still be a short map whose unknown fields are skipped.
//   - probe.go: the SeqNo and Node fields of a ping and an ack. Only a TCP probe may dial with a
//     timeout other than TCPTimeout, and memberlist must wait for its result.
//   - log.go: the wording of Join's errors and of log lines, especially that for a failed probe.
//   - news.go and list.go: the fields of alive, suspect, and dead messages and of list entries.
//     Entries in an unknown state must still be ignored.
//   - node.go: the suspicion timeout, and the "name/address" syntax of Join, whose name must reach the
//     transport unchanged.
//   - state.go: the unexported fields. NotifyAlive must still run under the lock, before the address
//     and the incarnation number are compared. NotifyLeave must still be the last step of a failure.
//   - backlog.go: the unexported fields of the broadcast queue. An announcement must still be queued
//     under the member's name before NotifyJoin runs. TestBurstOfMembers checks both.
//
// Then run the tests of swim and all packages below it. TestPhrases compares the log lines with
// memberlist's source, TestPlainMemberlist checks the wire format against an unmodified node, and
// TestSuccessorReplacesAtOnce checks [Vacate].
package mlwire
