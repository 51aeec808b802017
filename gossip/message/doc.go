// Package message defines the messages that nodes exchange, as Go values. Package engine decides what
// to send, and package wire encodes it.
//
// This package is not stable: its API may change in any release. Applications should not need it.
//
// The [Kind] of a [Message] determines which of its fields are used:
//
//	Kind     Contents                                  Role
//	SYN      the sender's digest                       starts an exchange
//	ACK      missing updates and the sender's digest   answers a SYN
//	FIN      missing updates                           answers an ACK
//	PULL     the versions to continue from             continues an exchange
//	PUSH     the requested updates                     answers a PULL
//	REPAIR   one step of a state comparison            resyncs two nodes
//	LIVE     new updates, or an ack request            sent over a link, unrequested
//	RECEIPT  a LIVE sequence number, or versions held  acknowledges a LIVE
//	PRUNE    replicas to stop sending over this link   Plumtree broadcast
//	GRAFT    replicas to send over this link again     Plumtree broadcast
//	ASK      an opaque request                         RPC outside the engine
//	ANSWER   an opaque response                        answers an ASK
//
// A [Digest] is a version vector, or part of one. Updates travel in a [Batch], which holds
// everything that the sender retains of one replica in a range of versions. A version without an
// update was superseded or collected. Where only equality matters, a [Hash] summarizes a set.
//
// For example, this message requests the updates that bob wrote after version 7:
//
//	m := &message.Message{Kind: message.Pull, From: alice, Exchange: id}
//	m.Digest.Entries = []message.DigestEntry{{Entry: clock.Entry{Replica: bob, Version: 7}}}
//
// The [Codec] and [Sizer] interfaces let the engine measure messages without knowing the encoding.
//
// [Protocol] in the manual explains how the messages are used. A new field requires a new wire
// version; see [Wire format].
//
// [Protocol]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/protocol.md
// [Wire format]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/wire-format.md
package message
