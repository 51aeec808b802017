// # Links: fresh updates at once
//
// The caller may keep links: connections over which messages arrive in order until they break
// ([Engine.SetLink]). What this node writes is fed to them at once, whatever the rounds do
// ([Engine.Feed]): one LIVE message for all links whose far ends lack the same.
//
// For each link there is a cursor per fresh replica: what the far end is known to have. A replica
// is fresh while some link lacks something of it, so cursors cost nothing when all have all.
//
// No live message raises a horizon. It carries only batches without open holes for whoever knows
// what the message names (Message.Digest), and a receiver applies what comes before the first
// hole. The rest is left to rounds. A receiver that lacks what comes before a batch begins an
// exchange with the sender, which brings everything that the link has lost.
//
// Exchanges use datagrams for what is small, so that they do not depend on links. After one that was not
// answered the next goes over the link: datagrams may not arrive (TestUpdateRefusedFromOne).
//
// A RECEIPT says up to which LIVE the far end has dealt with. How much may be under way without
// one follows how long receipts take (package links; TestWindowFollowsReceipts,
// TestWindowOfDistantPeer). A link also rests when most of what it would carry is superseded
// before it is sent (TestLinkRests). [Engine.Room] says how much may be written here before links
// are full. The caller holds writers back, if it likes.
//
// While all wanted links are there, news do not bring rounds forward. What a link to its writer
// brings, a node wants from nobody else, and its digests say so (TestRoundsLeaveStreamsOut).
//
// # Links: large clusters
//
// In a cluster of more than Config.Mesh nodes each has links to a few others only
// ([Engine.Neighbours]), and passes on what comes. Who gets a writer's updates twice refuses
// them on all links but the first, by PRUNE: so a tree remains for each writer (TestLiveTree).
//
// When a link of a tree breaks, the node behind it asks for the writer's updates on the links that the tree does not
// use, by GRAFT. If it has none, it asks all its peers, and those who got the updates from it ask others in turn
// (TestRingFindsOtherWay). A node also asks when rounds are ahead of links three times in a row.
//
// A new writer begins on trees that are there: its first updates take those of four others that wrote within the
// last ten seconds. So few of them come to a node twice (TestFirstUpdateOfWriter). Where no such tree is
// known, they go over all links. Whom these trees leave out gets the first update in a round, and asks for what
// follows at once (TestLeftOutByTrees).
//
// Rarely a round brings a writer's first update to a node ahead of all links. Its neighbours may then take it for their
// source, though it has none itself. The writer's next updates reach that part of the tree only in rounds.
package engine
