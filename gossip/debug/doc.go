// Package debug serves a web page and a read-only JSON API that show the state of a cluster. This
// package is for applications.
//
// Mount the handler where operators can reach it:
//
//	mux.Handle("/debug/gossip/", http.StripPrefix("/debug/gossip", debug.Handler(node)))
//
// The handler has no access control: anyone who can reach it can read all data.
//
// The page, at /, shows the whole cluster from any node: its current problems, and the state of each
// node, with unhealthy nodes first and the others by zone. It also lists groups with their members
// and keys with their writers, and explains why a node does not show a key. See [Monitoring] in the manual.
//
// # JSON API
//
//	GET /nodes           {"cluster", "self", "nodes"}: the cluster's and this node's names, and a gossip.View for each member
//	GET /explain         an Explanation for ?space=S&key=K&node=N; node defaults to this node
//	GET /groups          {"groups", "more"}: a Group for each group; 404 if the node has no group.Host
//	GET /members         a MemberDetails for each known node
//	GET /status          this node's Status
//	GET /spaces/{name}   {"type", "entries": [{"name", "value"}, ...], "more"}
//
// For /spaces, the name is percent-encoded, and "more" reports whether the limit cut the list short.
// A value that is not valid UTF-8 is in base64, and has "encoding": "base64". Such a key also has "name_base64".
// The route accepts these query parameters. The /groups route also accepts prefix and limit.
//
//	prefix=P       list only entries whose names begin with P
//	limit=N        list at most N entries (default 1000)
//	cut=N          replace a value longer than N bytes with its beginning, as a string
//	writers=true   add "writer", "time", and any "expires" to each entry of a Map, Register, Log, Presence, or PresenceMap
//
// For the library's data types, a request decodes only the entries that it shows. Any other model,
// including one that embeds such a type, is read through its List method, so a prefix saves no work.
//
// [Monitoring]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/monitoring.md
package debug
