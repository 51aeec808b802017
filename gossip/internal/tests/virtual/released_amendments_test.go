package virtual

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var writeAmendments = flag.String("write-amendments", "", "record a name with many pruned incarnations in the new file testdata/NAME.zip")

// The runs of the job in recordAmendments. Each is pruned, apart from the last.
const (
	listedRuns  = 1030 // enough for a long retirement
	amendedRuns = 3    // few enough that the retirement is not stored whole again
)

// The current code merges the amendments that a release stored into their long retirement.
func TestAmendmentsOfReleases(t *testing.T) {
	if *writeAmendments != "" {
		bubble.Test(t, recordAmendments)
	}
	for _, name := range []string{"amendments-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(24 * time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedAmendments(t, fixture.Unpack(t, name))
			})
		})
	}
}

// recordAmendments records the directory of a node that has seen the last runs of a job, and the
// token of the last run that was pruned.
func recordAmendments(t *testing.T) {
	net, dir := memnet.New(memnet.Config{}), t.TempDir()
	first := fixture.Start(t, net, "first", collectQuickly)
	var tokens []string
	runJob := func(runs int) {
		for range runs {
			job := fixture.Start(t, net, "job", collectQuickly)
			fixture.Must(t, job.Synced(t.Context()))
			job.Set(t, "run", fmt.Sprint(len(tokens)+1))
			tokens = append(tokens, job.Token())
			fixture.Must(t, job.Leave(t.Context()))
			time.Sleep(time.Second)
		}
		fixture.Eventually(t, time.Hour, "all earlier runs are pruned", func() bool {
			time.Sleep(time.Second)
			return int(first.Status().Stats.Vanished) == len(tokens)-1
		})
	}
	runJob(listedRuns)

	a := fixture.Start(t, net, "a", collectQuickly, fixture.Dir(filepath.Join(dir, "a")))
	time.Sleep(time.Minute)
	runJob(amendedRuns)
	fixture.Must(t, first.Leave(t.Context()))

	fixture.Must(t, a.Close())
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "token"), []byte(tokens[len(tokens)-2]), 0o600))
	recordTrimmed(t, *writeAmendments, dir)
}

func checkRecordedAmendments(t *testing.T, dir string) {
	amended := 0
	for _, c := range storedChanges(t, filepath.Join(dir, "a")) {
		for _, amendment := range c.Amended {
			amended += len(amendment.Prunings)
		}
	}
	if amended < amendedRuns {
		t.Errorf("the store has %d prunings in amendments, want at least %d", amended, amendedRuns)
	}

	net := memnet.New(memnet.Config{})
	a := startIn(t, net, "a", dir)
	checkKnowsRuns(t, a, dir)

	b := fixture.Start(t, net, "b")
	time.Sleep(time.Minute)
	checkKnowsRuns(t, b, dir)
}

// checkKnowsRuns checks that n has the last run of the job, and knows that the others are pruned.
func checkKnowsRuns(t *testing.T, n *fixture.Node, dir string) {
	t.Helper()
	const runs = listedRuns + amendedRuns
	wantKeyValues(t, n, map[string]string{"run": fmt.Sprint(runs)})

	if got := n.Status().Vector; got.Len() != 1 {
		t.Errorf("%s has the vector %v, want only the last run", n.Name, got)
	}
	pruned := 0
	testhook.ReadEngine(n.Node, func(e *engine.Engine) {
		for _, retirement := range e.Retired() {
			pruned += len(retirement.Vanished)
		}
	})
	if pruned != runs-1 {
		t.Errorf("%s lists %d pruned runs, want %d", n.Name, pruned, runs-1)
	}

	if err := n.Await(within(t, time.Minute), string(readRecorded(t, dir, "token"))); err != nil {
		t.Errorf("for a pruned run, Await on %s = %v, want nil", n.Name, err)
	}
	fixture.CheckInvariants(t, n)
}
