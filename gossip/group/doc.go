// Package group replicates data among some of a cluster's members. A group is a named set of members
// with its own spaces, such as the routes of one region. Other members receive none of its data. This
// package is for applications.
//
//	host, err := group.Open(ctx, node, "/var/lib/app/groups")
//	if err != nil {
//		return err
//	}
//	eu, err := host.Join(ctx, "eu-west", group.Config{Stored: true})
//	if err != nil {
//		return err
//	}
//	var routes model.Map[string]
//	if err := eu.Attach("routes", &routes); err != nil {
//		return err
//	}
//	return eu.Synced(ctx)
//
// A [Group] is an ordinary [gossip.Node], so every model, watch, and guarantee works within it. It
// shares the port, the credentials, and the failure detector of the node given to [Open], which is its
// parent, and stops with that node. Nothing is atomic or ordered across groups.
//
// See [Groups] in the manual.
//
// [Groups]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/groups.md
package group
