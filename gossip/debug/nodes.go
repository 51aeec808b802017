package debug

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// viewsTTL is how long the result of GET /nodes is cached. It bounds the load on the cluster,
// however many people have the page open.
const viewsTTL = 900 * time.Millisecond

// nodesHandler serves GET /nodes, which queries all members for their status.
type nodesHandler struct {
	node *gossip.Node

	mu        sync.Mutex
	views     []gossip.View
	fetchedAt time.Time
}

// get returns the cached views, and refreshes them first if they have expired.
func (a *nodesHandler) get(ctx context.Context) []gossip.View {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.fetchedAt) > viewsTTL {
		a.views, a.fetchedAt = gossip.Views(context.WithoutCancel(ctx), a.node), time.Now()
	}
	return a.views
}

// ServeHTTP implements http.Handler.
func (a *nodesHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	views := a.get(r.Context())
	if views == nil {
		views = []gossip.View{}
	}
	writeJSON(w, http.StatusOK, struct {
		Self  string        `json:"self"`
		Nodes []gossip.View `json:"nodes"`
	}{a.node.Status().Self.Node, views})
}

// explainTimeout limits how long GET /explain waits for other nodes.
const explainTimeout = 5 * time.Second

func serveExplain(n *gossip.Node, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), explainTimeout)
	defer cancel()
	name := r.FormValue("node")
	if name == "" {
		name = n.Status().Self.Node
	}
	e, err := gossip.Explain(ctx, n, r.FormValue("space"), r.FormValue("key"), name)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	writeJSON(w, http.StatusOK, explanation(e))
}

// Explanation is the response to GET /explain. It is the JSON form of a [gossip.Explanation], and
// says why a node does or does not show a key.
type Explanation struct {
	// Cause classifies the result. It is one of the [gossip.Cause] values.
	Cause string `json:"cause"`
	// Text is the explanation as a sentence.
	Text string `json:"text"`
	// Writer is the name of the node that made the latest update to the key, or empty if no update is
	// known.
	Writer string `json:"writer,omitempty"`
	// Time is the time of that update in RFC 3339 format, or empty if no update is known.
	Time string `json:"time,omitempty"`
	// Silent lists the members that did not respond. Updates that only they hold are not considered.
	Silent []string `json:"silent,omitempty"`
}

func explanation(e gossip.Explanation) Explanation {
	return Explanation{Cause: string(e.Cause), Text: e.Text, Writer: e.Writer.Node, Time: rfc3339(e.Time), Silent: e.Silent}
}
