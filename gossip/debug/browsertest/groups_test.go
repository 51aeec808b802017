//go:build system

package browsertest

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
)

// The page lists the groups if its node has a host, and marks those that nobody can serve.
func TestGroups(t *testing.T) {
	amy, _, page := start(t, "amy", nil, 0)
	const hidden = `id="groups-section" hidden`
	checkPage(t, page, hidden)

	host, err := group.Open(t.Context(), amy, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	for _, name := range []string{"<b>eu", "us"} {
		if _, err := host.Join(t.Context(), name, group.Config{Stored: true}); err != nil {
			t.Fatal(err)
		}
		gossiptest.Eventually(t, "amy is a holder", func() bool { return host.Members(name)[0].Holder })
	}
	if err := host.Group("us").Close(); err != nil {
		t.Fatal(err)
	}
	gossiptest.Eventually(t, "the page shows both groups", func() bool { // the handler caches the views
		dom := browser(t, "--dump-dom", page)
		return !strings.Contains(dom, hidden) &&
			strings.Contains(dom, `&lt;b&gt;eu</td><td class="good">Healthy</td><td class="text" data-label="Members">amy</td>`) &&
			strings.Contains(dom, `us</td><td class="bad">No live holder</td><td class="text" data-label="Members">amy (down)</td>`)
	})
	screenshot(t, page, "groups.png", "900,1120")
}
