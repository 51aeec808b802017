// Package swim is the transport for real networks: hashicorp/memberlist, UDP for
// datagrams, and connections that stay (package stream) for streams, all on one port.
//
//	tr, err := swim.Start(ctx, swim.Config{
//		Name: "a",
//		Bind: "10.0.0.1:7946",
//		Join: []string{"seeds.example.com:7946"},
//		Key:  key,
//	})
//
// memberlist supplies membership, failure detection and addresses. No state of the
// application travels in node metadata, broadcasts or exchanges of member lists. The first
// byte of an incoming connection says whether it is memberlist's or a link.
//
// # What is promised
//
// A message arrives whole and unchanged, on the channel it was sent on, or not at all.
// Order is promised on no channel. A receive queue that is full drops datagrams; streams
// wait at their sender while three quarters of it are full.
//
// Send never waits. Datagrams wait in one queue, for a goroutine that writes them.
// Streams wait in a queue for each peer, whose goroutine lives while it has work; a small
// one is written at once if the connection takes it.
//
// The first stream message connects, unless the peer has done so, and the connection
// stays. With Link there always is one. When a peer cannot be reached, all that waits for
// it is dropped: it would be old by the time the peer is back. When membership finds that
// a peer failed or left, its connection is closed.
//
// Each datagram ends in one byte that says so: memberlist hands over this package's own
// questions the same way.
//
// # Who is heard
//
// Everything begins with the cluster's name and, with a key, is sealed with AES-GCM. This
// package opens and checks it before memberlist sees it. What was made without the key,
// or changed on its way, has no effect but a count and a line in the log.
//
// There may be several keys (Config.Keys): the first seals, any of them opens, and an empty
// one lets in what is not sealed. So a cluster can change its key, or get one, without a
// pause.
//
// With certificates (Config.TLS) all connections are in TLS 1.3, which both ends prove who they are
// for; package stream says how. Packets are sealed with AES-GCM, too. Each node draws a key for what
// is sent to it, every hour, and tells the members in its metadata. So outsiders never get one, and
// who was a member can read and send packets for two hours more.
//
// Who listens sees addresses, the cluster's name, sizes and times. Members are trusted: one of them
// can say of others that they failed. It cannot take another one's name on a link.
//
// Without either anybody who can reach the port can join, pretend to be a member, and say that
// others failed. What such a message can cost is limited all the same: only messages of the
// kinds and sizes that nodes send are let in, and nothing compressed.
//
// In any case anybody can record packets and membership's connections and send
// them again; links refuse that. The receiver of a message must not mind repetitions. To
// membership they are old news, which loses against newer, with two exceptions:
//
//   - After Config.GossipToTheDead memberlist forgets that a node left or failed. A
//     recording can make that node appear again, until it has failed to answer.
//   - A repeated answer to a probe can hide a failure for a probe or two.
//
// Who is there stays a member, and keeps its name.
//
// # Limits
//
//	what                                    limit                               beyond it
//	datagram sent                           Config.MaxDatagram                  ErrTooLarge
//	datagram received                       the same, or 1,400 bytes            reject_malformed
//	stream message                          Config.MaxStream                    ErrTooLarge; the link ends
//	datagrams that wait to be sent          Config.DatagramQueue                drop_send_queue_full, ErrQueueFull
//	streams that wait for a peer            Config.SendQueue, SendBytes         drop_send_queue_full, ErrQueueFull
//	messages that wait to be received       Config.ReceiveQueue, ReceiveBytes   datagrams: drop_receive_queue_full;
//	                                                                            streams wait at their sender
//	members remembered                      Config.MaxMembers                   who left or failed first is forgotten;
//	                                                                            reject_member if all are there
//	links                                   Config.MaxLinks                     one ends: links_evicted
//	other incoming connections              Config.MaxConns                     the oldest is closed: evicted_connections
//	time of each of those                   Config.TCPTimeout                   reject_stalled
//	list of members, on a connection        20 MiB, and 4 × Config.MaxMembers   reject_malformed
//	                                        or 40,000 members
//	all that are being received             80 MiB                              the longest is closed: evicted_connections
//	lines in the log                        one a second for each counter       counted only
//
// Memory is taken as bytes arrive, whatever length a message claims to have. A link is
// the exception: it takes up to 256 KiB at once, and Config.MaxStream for a message that
// comes compressed. A list is applied member by member, and probes are answered in
// between.
//
// # Large clusters
//
// Every node knows all others. So memberlist sets limits of its own, for N nodes:
//
//	each node tells a change to    8 × log10 N others, log10 N rounded up: 24 at 200 nodes
//	changes of membership          about 10 a second in the whole cluster at 100 nodes, 8 at 1,000
//	a list of members              about 90 bytes for each of them
//	a suspicion lasts for          Config.SuspicionMult × log10 N × Config.ProbeInterval at least
//
// Each node exchanges its whole list with another one now and then: by default every 2 minutes with 200 nodes, and
// every 3 with 1,000. That is the only work of a node at rest that grows faster than log N.
//
// A member that answers no packet is asked over a connection. The time that it has to answer grows with
// the cluster: (log10 N)² × Config.ProbeInterval, but no more than Config.TCPTimeout. That is 1 s with up
// to 10 nodes, 5 s with 200 and 9 s with 1,000. So nodes that start together on one machine, and answer
// late, are not taken for failed. A host on which the member has ended refuses the connection at once. One
// that is gone says nothing, and is found failed that much later.
//
// 300 nodes that start at once on one machine with two processors know each other after seconds: go run
// ./bench scale -real 300 shows it.
//
// # Joining
//
// Start makes one attempt, bounded by Config.JoinTimeout. While a node is alone it goes
// on trying its seeds, and failed members it remembers. Its pauses double from
// Config.JoinInterval to Config.JoinMax, or to twice the first one while others list it at an
// address that is not its own. The names of seeds are resolved anew each time,
// and the node's own address is no seed. All seeds are resolved and dialled at the same
// time: a slow one does not hold others up.
//
// A node that stays alone logs one warning with all seeds and why each failed. It comes
// again after 10 s, and after pauses that double up to 10 min; FailedSeeds has the same.
// A node of another key or cluster closes the connection without a word. So a handshake
// of package stream is tried, too, which tells the two apart.
//
// A node that is not alone looks for seeds and failed members that are not in the
// cluster, and dials a few of them every Config.RedialInterval. So the sides of a
// partition meet again however long it lasted.
//
// The first pauses of such a node are shorter, from Config.JoinInterval on, and then it
// also exchanges lists with a member that it has. That is often its seed, which knows all
// who joined by it. Packets tell of changes a few times only, and miss somebody when many nodes
// start at once. All pauses are spread by half.
//
// # Addresses that move
//
// An address may pass to a process of another deployment, even of one with the same
// cluster id, key and names. The two do not become one by that: what goes to a member says
// which process it is for, and no other one listens. Only who is dialled as a seed may be
// anybody.
//
// So a node that starts again must name a seed, or be one of another's. The others look for
// the process that failed, not for what has come to its address.
//
// Nodes of releases without such marks are spoken to by address alone.
//
// # Leaving
//
// Close tells three peers over connections that this node leaves, and ends when
// they have answered; they tell the others. Peers that leave, too, do not count and
// are not waited for; of those that do not answer none is, once another has.
//
// # Members
//
// Alive is what memberlist believes alive. Suspect are those among them that this
// node's own probes find silent; that another node suspects one does not show.
// Failed and Left members are listed for Config.RemoveAfter. Left is never guessed:
// the node said so, to somebody. Failed nodes may be sent to, nodes that left not.
//
// # Two processes of one name
//
// Each process has an incarnation, its start time and a random number, in its node
// metadata. When two processes claim a name, one of them gives it up:
//
//  1. Each asks at the address of the other one. The question is drawn anew each time, so
//     a recorded answer does not do.
//  2. If nobody answers, it keeps the name. So a node that was killed and started again
//     is never refused.
//  3. The later one gives up: Start returns ErrNameTaken. If the two meet only after
//     Start it stops, as after Close(ctx) with ctx done: the receive queue is closed and
//     Err returns ErrNameTaken.
//  4. But the earlier one gives up if it was replaced. Then the later one has a member
//     besides itself. And within the last minute the earlier one was suspended for more
//     than three seconds, or lost at least half of the others. With
//     [Transport.Rename] it can come back under another name.
//     Others may have turned to its address again before it ended. They list the later one
//     when that address has failed, after 6 to 10 seconds with the defaults.
//
// "Later" is by the clocks of the two hosts. A node that was started again at its old
// address is back at once. At another address others list it as soon as they have found the old
// one failed. Until then all that they send to it, datagrams included, goes over the connections
// that it keeps to them ([Transport.Link]).
//
// # Counters
//
// Counters returns, by name:
//
//	datagrams_in, datagram_bytes_in      messages queued to be received, and their bytes
//	streams_in, stream_bytes_in
//	datagrams_out, datagram_bytes_out    messages handed to the operating system
//	streams_out, stream_bytes_out
//	udp_bytes_in, udp_bytes_out          bytes on the sockets, membership included
//	tcp_bytes_in, tcp_bytes_out
//	drop_receive_queue_full              datagrams dropped on arrival
//	drop_send_queue_full                 Send returned ErrQueueFull
//	drop_send_failed                     messages whose peer could not be reached
//	drop_no_peer                         Send returned ErrNoPeer, or the peer went meanwhile
//	reject_label                         packets and connections of another cluster, or for another process
//	reject_key                           not encrypted, or with another key
//	reject_certificate                   foreign, expired, for another name, or none, on either side
//	reject_malformed                     not understood
//	reject_stalled                       connections that ran into their deadline
//	reject_member                        members refused: Config.MaxMembers, no name, no address
//	reject_overload                      memberlist's own queues were full
//	evicted_connections                  closed for Config.MaxConns, or as links that did not say whose
//	name_conflicts                       a name was claimed at two addresses
//	joins_failed                         attempts to resolve or dial
//	links_dialed, links_accepted         connections for streams
//	links_duplicate, links_evicted       ended because of another one, or for Config.MaxLinks
//	links_broken                         that failed, or whose peer sent nonsense
//	link_dials_failed                    attempts
//
// What is refused is logged under the name of its counter, in one line a second for each at
// most, that says how many were omitted. What memberlist refuses itself it reports to its log
// only, and is counted from there. What it calls warnings and errors when nodes restart, move,
// leave or fail is logged as information or for debugging.
//
// # Shortfalls
//
// A failure probe under way when Close is called
// ends by itself, within Config.ProbeInterval (memberlist offers no way to wait for
// it).
package swim
