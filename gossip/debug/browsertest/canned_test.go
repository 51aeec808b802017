//go:build system

package browsertest

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// These tests give the page prepared reports, of clusters and faults that are costly to set up.

// serveViews returns the page's handler with prepared responses to GET /nodes, one for each poll. The
// last one is repeated, and nil stands for a proxy's error.
func serveViews(t *testing.T, polls ...[]gossip.View) http.Handler {
	t.Helper()
	n, _, _ := start(t, "amy", nil, 0)
	mux := http.NewServeMux()
	mux.Handle("/", debug.Handler(n))
	mux.HandleFunc("/spaces/settings", func(w http.ResponseWriter, _ *http.Request) {
		const times = `"writer":"storage-production-1","time":"2020-01-02T15:04:05Z","expires":"2030-12-28T22:44:55Z"`
		fmt.Fprintf(w, `{"entries":[{"name":"session/7","value":"amy",%s},{"name":%[2]q,"value":%[2]q,%[1]s}]}`, times, strings.Repeat("long", 20))
	})
	mux.HandleFunc("/groups", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"groups":[{"name":"partition-17","members":[{"name":"storage-production-1"},{"name":"storage-production-2","live":true}]}]}`)
	})
	var served atomic.Int64
	mux.HandleFunc("/nodes", func(w http.ResponseWriter, _ *http.Request) {
		views := polls[min(int(served.Add(1)), len(polls))-1]
		if views == nil {
			http.Error(w, "no upstream", http.StatusBadGateway)
			return
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"cluster": "storage_production_europe_west_primary", "self": views[0].Name, "nodes": views}) // the browser may have exited
	})
	return mux
}

func listen(t *testing.T, h http.Handler) (url string) {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

// Every alarm appears with its fault and ends with it, although the counters keep their values.
func TestAlarms(t *testing.T) {
	faulty := []gossip.View{
		{Name: "amy", State: "alive", ClockAhead: -time.Hour, Members: []gossip.ViewMember{{Name: "bob", State: "failed"}}, WaitingFor: []string{"old"}},
		{Name: "bob", State: "alive", CatchUp: gossip.CatchUp{From: "amy", Have: 1, Want: 3}, Store: gossip.StoreStatus{Failure: "no space left on device"}},
		{Name: "cid", State: "alive", Strangers: 9, RecentStrangers: 2, Spaces: []engine.SpaceStatus{{Space: "s", Type: "map", Refused: 4, Full: true, Conflict: "counter at eve"}}},
		{Name: "dan", State: "failed"},
		{Name: "eve", State: "alive", Error: "no answer"},
		{Name: "fay", State: "suspect", Writers: 2, Lacks: 7, Lag: gossip.Lag{Versions: 7, Time: time.Minute}},
		{Name: "gus", State: "alive", FailedSeeds: []transport.SeedFailure{{Seed: "x", Cause: "refused"}}, FailedReloads: []gossip.ReloadFailure{{Source: "tls", Cause: "bad file"}}},
		{Name: "hal", State: "alive", Problems: []transport.Problem{{Kind: transport.ProblemLink, Text: "gus is not at y:1"}}},
	}
	repaired := []gossip.View{
		{Name: "amy", State: "alive", Members: []gossip.ViewMember{{Name: "dan", State: "failed"}}},
		{Name: "bob", State: "alive", Unreached: []string{"eve"}},
		{Name: "cid", State: "alive", Strangers: 9, Spaces: []engine.SpaceStatus{{Space: "s", Type: "map", Refused: 4, Conflict: "counter at eve"}}},
		{Name: "dan", State: "failed", Retired: true},
		{Name: "eve", State: "left"},
		{Name: "fay", State: "alive", Lacks: 7},
		{Name: "gus", State: "alive"},
		{Name: "hal", State: "alive", Problems: []transport.Problem{}, FailedSeeds: []transport.SeedFailure{{Seed: "eve", Cause: "refused"}}},
	}
	checkPage(t, listen(t, serveViews(t, faulty)),
		"The clock of amy is 1 h behind.", "amy cannot reach bob. Check the network between them.", "Tombstone collection is waiting for old,",
		"bob is catching up from amy.", "bob cannot write to its disk and is rejecting writes: no space left on device",
		"cid rejected 2 messages", "the space s is full there", "map at cid and counter at eve", "dan is down", "eve is not responding: no answer",
		"fay has missed a probe", "Writes on fay are throttled", "fay is 1 min behind", "It could not join x: refused", "gus cannot reload tls: bad file",
		"hal reports: gus is not at y:1")
	checkPage(t, listen(t, serveViews(t, repaired, nil)), "Cannot query the node that serves this page: status 502", `class="stale"`)

	dom := browser(t, "--dump-dom", listen(t, serveViews(t, faulty, nil, repaired)))
	if alarm := regexp.MustCompile(`class="[^"]*(bad|wait|stale)`).FindString(dom); alarm != "" || !strings.Contains(dom, "No problems found.") {
		t.Errorf("the page still shows an alarm (%s) after all faults have ended:\n%s", alarm, dom)
	}
}

// cluster returns the views of nodes in three zones. The last node has a wrong clock, the one before it
// is behind, and every 15th is down.
func cluster(size int) (views []gossip.View) {
	name := func(i int) string { return fmt.Sprint("storage-production-", i%size+1) }
	for i := range size {
		v := gossip.View{
			Name: name(i), Addr: fmt.Sprintf("10.0.%d.%d:7946", i%3, i+1), Zone: "eu-west-1" + string(rune('a'+i%3)), State: "alive",
			News: time.Duration(i%7+1) * time.Millisecond, Links: []string{name(i + 1), name(i + 3)}, Store: gossip.StoreStatus{Dir: "/data"},
			Release: gossip.Release, Spaces: []engine.SpaceStatus{{Space: "settings", Attached: true}, {Space: group.Space, Attached: true}},
		}
		switch {
		case i == size-1:
			v.ClockAhead = time.Hour
		case i == size-2:
			v.Lag = gossip.Lag{Versions: 1200, Time: 40 * time.Second}
			v.Oldest, v.WaitingFor, v.Waiting = time.Now().Add(-time.Hour), []string{name(size - 1)}, []string{name(size-1) + " has not reported"}
		case i%15 == 14:
			v.State = "failed"
		}
		views = append(views, v)
	}
	return views
}

// measurer shows the page in a frame of a given width, because a headless window has a minimum width.
// It writes the page's layout into its own body.
const measurer = `<!doctype html><body style="margin:0"><iframe src="/" style="border:0;width:%dpx;height:3000px"></iframe><pre id="layout"></pre><script>
setInterval(() => {
  const page = frames[0].document, all = selector => [...page.querySelectorAll(selector)]
  const box = e => e.getBoundingClientRect(), picture = box(page.getElementById('picture')), labels = all('#picture text:not(.mark)')
  const overlap = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 3 && b.top < a.bottom - 3
  const outside = a => a.left < picture.left - 2 || a.right > picture.right + 2 || a.top < picture.top - 2 || a.bottom > picture.bottom + 2
  const text = e => { const r = page.createRange(); r.selectNodeContents(e); return box(r) }
  const touch = (a, b) => a.width && b.width && overlap({ ...a.toJSON(), right: a.right + 4 }, b)
  layout.textContent = JSON.stringify({
    Overflows: all('html, .wide, td, th').some(e => e.scrollWidth > e.clientWidth),
    Clipped: all('#picture circle, #picture text').filter(e => outside(box(e))).length,
    Overlapping: labels.filter(a => labels.some(b => a !== b && overlap(box(a), box(b)))).length,
    Touching: all('header > *, th, td, td > *').filter(e => e.nextElementSibling && touch(text(e), text(e.nextElementSibling))).length,
    Entries: all('#keys tbody tr, #groups tbody tr').length,
    Dots: all('#picture circle').length,
    Problems: all('#problems > li').length,
    Groups: all('#nodes .group').map(e => e.textContent),
    Rows: all('#nodes tr:not([hidden]) .status').map(e => e.textContent)
  })
}, 1000)
</script>`

// layout is the result of measurer.
type layout struct {
	Overflows                            bool
	Clipped, Overlapping, Dots, Problems int
	Touching, Entries                    int
	Groups, Rows                         []string
}

// framed serves h's page inside measurer, at /measure.
func framed(h http.Handler, width int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/measure":
			fmt.Fprintf(w, measurer, width)
		case "/":
			page := httptest.NewRecorder() // drops the header that forbids frames
			h.ServeHTTP(page, r)
			_, _ = page.Body.WriteTo(w)
		default:
			h.ServeHTTP(w, r)
		}
	})
}

func TestLayout(t *testing.T) {
	down := func(n int) []string { return slices.Repeat([]string{"Down"}, n) }
	healthy := func(n int) []string { return slices.Repeat([]string{"Healthy"}, n) }
	zones := func(unhealthy, a, b, c int) []string {
		return strings.Split(fmt.Sprintf("Unhealthy (%d),Healthy in eu-west-1a (%d),Healthy in eu-west-1b (%d),Healthy in eu-west-1c (%d)", unhealthy, a, b, c), ",")
	}
	for _, want := range []layout{
		{Dots: 2, Problems: 2, Groups: []string{"Unhealthy (2)"}, Rows: []string{"Wrong clock", "Behind"}},
		{Dots: 8, Problems: 2, Groups: zones(2, 2, 2, 2), Rows: slices.Concat([]string{"Wrong clock", "Behind"}, healthy(6))},
		{Dots: 30, Problems: 3, Groups: zones(3, 10, 9, 8), Rows: slices.Concat([]string{"Down", "Wrong clock", "Behind"}, healthy(27))},
		{Dots: 200, Problems: 3, Groups: zones(15, 66, 66, 53), Rows: slices.Concat([]string{"Wrong clock"}, down(13), []string{"Behind"})},
	} {
		want.Entries = 3 // the keys and the group of serveViews
		for _, width := range []int{320, 375, 1100} {
			name := fmt.Sprintf("%d-nodes-%dpx", want.Dots, width)
			t.Run(name, func(t *testing.T) {
				page := listen(t, framed(serveViews(t, cluster(want.Dots)), width)) + "/measure"
				_, result, _ := strings.Cut(browser(t, "--dump-dom", page), `<pre id="layout">`)
				var got layout
				if err := json.NewDecoder(strings.NewReader(html.UnescapeString(result))).Decode(&got); err != nil {
					t.Fatalf("%v: %s", err, result)
				}
				if fmt.Sprint(got) != fmt.Sprint(want) {
					t.Errorf("got  %+v\nwant %+v", got, want)
				}
				screenshot(t, page, name+".png", fmt.Sprint(width, ",1500"))
			})
		}
	}
}

func TestLostMajority(t *testing.T) {
	views := []gossip.View{
		{Name: "new", State: "alive", MajorityLost: true},
		{Name: "old", State: "alive", MajorityLost: true},
		{Name: "well", State: "alive", Waiting: []string{"old has not reported"}},
	}
	checkPage(t, listen(t, serveViews(t, views)), "The majority is lost on new, old, so", "RetireUnreachable", "Config.ExcludeAfter")
}

func TestLostMajorityBlamesNoHealthyMember(t *testing.T) {
	views := []gossip.View{
		{Name: "amy", State: "alive", MajorityLost: true, Oldest: time.Now().Add(-time.Hour), WaitingFor: []string{"bob", "cat"}, Waiting: []string{
			"bob had not heard from all others when it reported",
			"cat is unreachable, and counts toward the majority until it returns or is retired",
		}},
		{Name: "bob", State: "alive"},
		{Name: "cat", State: "failed"},
	}
	checkPage(t, listen(t, serveViews(t, views)), ", waiting for cat")
}

func TestDebtNamesWritersAsText(t *testing.T) {
	views := []gossip.View{{Name: "amy", State: "alive", Debt: []string{"<b>bob</b>", "cat"}}}
	checkPage(t, listen(t, serveViews(t, views)), "amy may have missed deletes or writes of &lt;b&gt;bob&lt;/b&gt;, cat. It keeps working")
}

func TestReserveNamesAbsentNodes(t *testing.T) {
	reserve := gossip.Reserve{Tombstones: 1200, Bytes: 300 << 10, MaxBytes: 2 << 20, Nodes: []string{"bob", "cat"}}
	views := []gossip.View{{Name: "amy", State: "alive", Reserve: reserve, Away: 2}}
	checkPage(t, listen(t, serveViews(t, views)), "1,200 in reserve (300 of 2,048 KiB) for bob, cat")
}
