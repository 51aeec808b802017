package debug

import (
	"net/http"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
)

// Group describes one group in the response to GET /groups.
type Group struct {
	// Name is the group's name.
	Name string `json:"name"`
	// Members lists the nodes that have a copy of the group, sorted by name.
	Members []GroupMember `json:"members"`
}

// GroupMember is the JSON form of a [group.Member].
type GroupMember struct {
	// Name is the member's node name.
	Name string `json:"name"`
	// Live reports whether the node is live and runs the group.
	Live bool `json:"live"`
	// Holder reports whether the node's copy has been synced.
	Holder bool `json:"holder"`
}

func serveGroups(n *gossip.Node, w http.ResponseWriter, r *http.Request) {
	limit, err := positiveParam(r, "limit", defaultLimit)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	host := group.HostOf(n)
	if host == nil {
		writeError(w, http.StatusNotFound, "this node cannot list the groups, because it has no group.Host")
		return
	}
	groups := []Group{}
	more := false
	for name := range parts.GroupNames(host, r.FormValue("prefix")) {
		more = len(groups) == limit
		if more {
			break
		}
		g := Group{Name: name, Members: []GroupMember{}}
		for _, m := range host.Members(name) {
			g.Members = append(g.Members, GroupMember{Name: m.Name, Live: m.Live, Holder: m.Holder})
		}
		groups = append(groups, g)
	}
	writeJSON(w, http.StatusOK, struct {
		Groups []Group `json:"groups"`
		More   bool    `json:"more"`
	}{groups, more})
}
