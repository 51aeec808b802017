//go:build long || race

package virtual

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A debtCluster has two survivors, a and b, that show the key "k". The deleter, which alone knew
// that the key was deleted, has crashed in the middle of a heal.
type debtCluster struct {
	net      *memnet.Network
	a, b     *fixture.Node
	dir      fixture.Option       // the deleter's directory
	token    string               // covers the delete
	log      fixture.Log          // of a
	registry *prometheus.Registry // of a
}

// startDebtCluster uses the default settings, except that the reserve has no room for the delete.
func startDebtCluster(t *testing.T) *debtCluster {
	t.Helper()
	c := &debtCluster{
		net:      memnet.New(memnet.Config{DetectAfter: 5 * time.Second, Faults: memnet.Faults{MinDelay: 50 * time.Millisecond}}),
		dir:      fixture.Dir(t.TempDir()),
		registry: prometheus.NewRegistry(),
	}
	c.a = c.start(t, "a", c.log.Use, fixture.Metrics(c.registry))
	c.b = c.start(t, "b")
	deleter := c.start(t, "deleter", c.dir)
	x, y := c.start(t, "x"), c.start(t, "y")
	c.a.Set(t, "k", "v")
	fixture.Must(t, c.a.Confirm(within(t, time.Minute), gossip.All))
	time.Sleep(time.Minute)

	c.net.Partition([]string{"a", "b"})
	deleter.Delete(t, "k")
	deleter.Set(t, "later", "v")
	c.token = deleter.Token()
	time.Sleep(2 * time.Hour)
	if n := tombstones(deleter, x, y); n > 0 {
		t.Fatalf("the majority has %d tombstones, want none", n)
	}
	fixture.Must(t, x.Leave(within(t, time.Minute)))
	fixture.Must(t, y.Leave(within(t, time.Minute)))

	// The later write arrives at least one round trip before a repair can reveal the delete.
	c.net.Heal()
	deadline := time.Now().Add(time.Minute)
	for !c.a.Has("later", "v")() && !c.b.Has("later", "v")() {
		if time.Now().After(deadline) {
			t.Fatal("the heal has not begun after a minute")
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.net.Crash("deleter")
	_ = deleter.Crash() // its transport is already closed

	fixture.Eventually(t, time.Minute, "both survivors are in debt", func() bool {
		return len(c.a.Status().Debt) > 0 && len(c.b.Status().Debt) > 0
	})
	return c
}

func (c *debtCluster) start(t *testing.T, name string, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	n := fixture.Start(t, c.net, name, append(opts, fixture.NoReserve)...)
	fixture.Must(t, n.Synced(within(t, time.Minute)))
	return n
}

// checkDebt checks every report of the debt of a. The debt must have begun exactly once.
func (c *debtCluster) checkDebt(t *testing.T, want ...string) {
	t.Helper()
	time.Sleep(time.Minute)
	isClean := len(want) == 0
	check := func(source string, debt []string, clean bool) {
		t.Helper()
		if !slices.Equal(debt, want) || clean != isClean {
			t.Errorf("%s has debt %q, clean %t; want %q, %t", source, debt, clean, want, isClean)
		}
	}

	status := c.a.Status()
	check("Status", status.Debt, status.Clean)

	view := c.b.Views(t.Context())[0]
	check("the view from b", view.Debt, view.Clean)

	response := httptest.NewRecorder()
	debug.Handler(c.a.Node).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/status", nil))
	var reply debug.Status
	fixture.Must(t, json.Unmarshal(response.Body.Bytes(), &reply))
	check("GET /status", reply.Debt, reply.Clean)

	series := fixture.Scrape(t, c.registry)
	debt, clean := series[`scuttlebutt_debt{node="a"}`], series[`scuttlebutt_clean{node="a"}`]
	if int(debt) != len(want) || (clean == 1) != isClean {
		t.Errorf("the gauges are debt %v, clean %v; want %d, %t", debt, clean, len(want), isClean)
	}

	wantEnds := 0
	if isClean {
		wantEnds = 1
	}
	begins := len(c.log.Lines(`level=WARN msg="this node is in debt`))
	ends := len(c.log.Lines(`msg="this node is no longer in debt`))
	if begins != 1 || ends != wantEnds {
		t.Errorf("the debt begins %d times and ends %d times, want 1 and %d:\n%s", begins, ends, wantEnds, &c.log)
	}
}

// checkSurvivors checks that a and b vouch for each other's new writes.
func (c *debtCluster) checkSurvivors(t *testing.T) {
	t.Helper()
	for writer, reader := range map[*fixture.Node]*fixture.Node{c.a: c.b, c.b: c.a} {
		writer.Set(t, "from "+writer.Name, "v")
		if err := writer.Confirm(within(t, 10*time.Second), 2); err != nil {
			t.Errorf("Confirm on %s = %v, want nil", writer.Name, err)
		}
		if err := reader.Await(within(t, 10*time.Second), writer.Token()); err != nil {
			t.Errorf("Await on %s = %v, want nil", reader.Name, err)
		}
	}
}

// checkAwait checks the result of awaiting the delete on both survivors.
func (c *debtCluster) checkAwait(t *testing.T, want error) {
	t.Helper()
	for _, n := range []*fixture.Node{c.a, c.b} {
		if err := n.Await(within(t, time.Minute), c.token); !errors.Is(err, want) {
			t.Errorf("Await of the delete on %s = %v, want %v", n.Name, err, want)
		}
	}
}

func (c *debtCluster) checkRepaid(t *testing.T) {
	t.Helper()
	c.checkDebt(t)
	c.checkAwait(t, nil)
	if c.a.Has("k", "v")() || c.b.Has("k", "v")() {
		t.Error("a survivor still shows the deleted key")
	}
}

func TestDebtIsRepaidWhenDeleterReturns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startDebtCluster(t)
		c.checkSurvivors(t)
		c.checkDebt(t, "deleter")
		c.checkAwait(t, context.DeadlineExceeded)

		c.start(t, "deleter", c.dir)
		c.checkRepaid(t)
	})
}

// A debt can last 30 days, so it must not delay a rollout, or the opening of a blob store.
func TestDebtDoesNotDelaySync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startDebtCluster(t)
		fixture.Must(t, parts.Of(c.a.Node).CatchUp(within(t, 10*time.Second)))

		newcomer := c.start(t, "newcomer")
		if err := newcomer.Await(within(t, time.Minute), c.token); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Await of the delete on a new node = %v, want a timeout", err)
		}
		fixture.Must(t, c.b.Leave(within(t, time.Minute)))
	})
}

func TestDebtIsRepaidBeforeDeleterLeaves(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startDebtCluster(t)
		c.checkDebt(t, "deleter")

		deleter := fixture.Start(t, c.net, "deleter", c.dir, fixture.NoReserve)
		fixture.Must(t, deleter.Leave(within(t, time.Minute)))
		if c.a.Has("k", "v")() && c.b.Has("k", "v")() {
			t.Error("Leave = nil, but both survivors show the deleted key")
		}
		c.checkRepaid(t)
	})
}

func TestDebtIsWrittenOffWhenDeleterIsRetired(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startDebtCluster(t)
		c.checkDebt(t, "deleter")

		fixture.Must(t, c.a.Retire(within(t, time.Minute), "deleter"))
		time.Sleep(10 * time.Minute) // no debt is written off before Config.RemoveAfter
		c.checkDebt(t)
		c.checkAwait(t, gossip.ErrLost)
		c.checkSurvivors(t)
	})
}
