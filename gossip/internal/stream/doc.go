// Package stream carries messages between nodes over persistent connections, called links.
//
// Package swim uses it for the stream channel, and package group for the messages of groups. It has
// no notion of membership: the caller dials peers, and hands over incoming connections that begin
// with the byte [First].
//
//	links, err := stream.New(stream.Config{
//		Name:    "a",
//		Cluster: "prod",
//		Key:     key,
//		Dial: func(ctx context.Context, peer string) (net.Conn, error) {
//			return dialer.DialContext(ctx, "tcp", addrs[peer])
//		},
//		Deliver: func(msg []byte) { fmt.Printf("%s\n", msg) },
//	})
//	if err != nil {
//		return err
//	}
//	defer links.Close()
//	links.Serve(conn)                       // for each incoming connection
//	return links.Send("b", []byte("hello")) // does not block
//
// The first message to a peer opens a connection, which both ends then use. [Links.Keep] opens
// connections in advance and reopens them when they break. Heartbeats and TCP's keepalives detect
// connections that have silently stopped working.
//
// A message arrives intact or not at all, and messages on one connection arrive in order. If a
// connection breaks, the messages in flight are lost, and queued messages use the next connection.
// If the peer cannot be reached, its queue is dropped, because it would be stale when the peer returns.
//
// A call is a separate connection that carries the program's own bytes, after the same handshake. See
// [Links.Call]. Incoming calls begin with the byte [FirstCall], and go to [Links.ServeCall].
//
// With Config.Key or Config.TLS, both ends authenticate and traffic is encrypted. With neither,
// anyone who can connect can use any name, and messages are sent in plaintext.
//
// See [Transports] in the manual for the wire format and the handshake, and [Networking] for the
// counters.
//
// [Transports]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/transports.md
// [Networking]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/networking.md
package stream
