// Package mlwire holds everything that depends on the internals of hashicorp/memberlist: its message
// types, its framing and encryption, the text of its log lines and errors, and its unexported state.
// Package swim uses it to decrypt and validate every message before memberlist sees it.
//
// The page gossip/design/dependencies.md lists the private fields and the tested versions.
//
// # Log and error texts
//
// A changed text causes no error at run time. TestParsedTexts looks for these in memberlist's
// source:
//
//   - "[LEVEL] memberlist:" before each line. Without it, lines get the wrong level, or are not
//     recognized at all.
//   - "remote error:". Without it, a refused join loses its explanation, and counts as malformed
//     traffic.
//   - "failed to join ADDRESS: CAUSE". Without the cause, a node cannot explain a failed join, or
//     recognize itself among its seeds. The library searches the cause for its own errors, and for
//     Go's "dial tcp", "i/o timeout", and "EOF".
//
// If the prefix of a known line changes, that line is no longer counted or rate-limited, and is
// logged at the level that memberlist gave it. TestPhrases notices that, and also new kinds of
// lines.
//
// # Wire format and behavior
//
// Each item below names files of this package, what they assume about memberlist, and what breaks
// if memberlist changes. Start checks none of these assumptions, and the tests cover some only
// indirectly. Before upgrading memberlist, compare its source with each file.
//
//   - message.go: Message types 0 to 8 and 11 to 13, flat MessagePack maps, the checksum and
//     compound headers, a list header's Nodes and UserStateLen, and the 20 MiB limit of a list.
//     After a change, messages are rejected as malformed. Tested by TestPlainMemberlist; no test
//     compares the limit.
//   - envelope.go, mark.go: The label header, and encryption version 1 with its authenticated data.
//     No message type equals markType. After a change, plain memberlist nodes cannot join, or
//     messages are rejected. Tested by TestPlainMemberlist.
//   - envelope.go: The bytes added beyond UDPBufferSize. After a change, packets may be fragmented.
//     Tested by TestPacketsFitFrames.
//   - reader.go, sender.go: Each side of a connection writes one message, in one call. A list's
//     header is a short map whose unknown fields are skipped. After a change, joins fail. Tested by
//     TestPlainMemberlist.
//   - probe.go: The fields of pings and acks. Only a TCP probe dials with a timeout other than
//     TCPTimeout, and memberlist waits for its result before it suspects a member. After a change,
//     healthy members may be declared failed, or suspicions go unreported. Tested by
//     TestBystanders, indirectly.
//   - news.go, list.go: The fields of alive, suspect, and dead messages, and of list entries.
//     Entries in unknown states are ignored. After a change, member lists are wrong. Tested by
//     TestRandomMembership.
//   - node.go: The formula of the suspicion timeout. Join passes the name in name/address to the
//     transport unchanged. After a change, waits have the wrong length, or a join reaches the wrong
//     process. Tested by TestRandomMembership, indirectly.
//   - state.go: NotifyAlive runs under the lock, before addresses and incarnations are compared.
//     NotifyLeave is the last step of a failure. After a change, restarted nodes are refused, or
//     writes to the fields race. Tested by TestSuccessorReplacesAtOnce, in part.
//   - backlog.go: An announcement is queued under the member's name before NotifyJoin runs. A
//     message that fits in no packet stays queued, so memberlist's own queue metric counts each
//     withdrawn announcement. A GossipInterval of 0 stops only memberlist's gossip timer. After a
//     change, joins cost more traffic. Tested by TestBurstOfMembers and TestGossipSpreadsNews.
package mlwire
