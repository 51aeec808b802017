// Package transport defines how a node sends messages and learns about the members of its cluster. A
// [Transport] treats messages as opaque bytes and addresses peers by name. This package is for
// extensions, such as a transport of your own.
//
// Most programs do not choose a transport, because gossip.Start creates one. To use your own, set
// gossip.Config.Transport. This example sends one message without a node:
//
//	if err := tr.Send("b", transport.Stream, []byte("hello")); err != nil {
//		return err
//	}
//	for p := range tr.Receive() { // ends when tr is closed
//		fmt.Println(p.Channel, len(p.Bytes))
//	}
//
// A new transport implements Send, Receive, Members, and Close, and embeds [Defaults] for the other
// methods. A wrapper embeds the [Transport] that it wraps, and overrides the methods that it needs.
//
// The subpackages are:
//
//   - swim, the default transport, which uses UDP, TCP, and hashicorp/memberlist.
//   - memnet, an in-memory network with fault injection, for tests.
//   - transporttest, a conformance suite for implementations.
//
// See [Transports] in the manual for a summary of the contract, and the design of swim.
//
// [Transports]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/transports.md
package transport
