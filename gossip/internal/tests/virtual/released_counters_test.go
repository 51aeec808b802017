package virtual

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var writeCounters = flag.String("write-counters", "", "record counters in the new file testdata/NAME.zip")

// The current code reads the totals that earlier releases continued after a restart, and expires them on time.
func TestCountersOfReleases(t *testing.T) {
	if *writeCounters != "" {
		bubble.Test(t, recordCounters)
	}
	for _, name := range []string{"counters-31e2fee4", "counters-9502752a", "counters-f4a2bcfa", "counters-a0397c6b", "counters-6efe84a0", "counters-10950892", "counters-0886de07", "counters-728828c9", "counters-3038a91f"} {
		for _, source := range []string{"store", "backup"} {
			t.Run(name+"/"+source, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					time.Sleep(150 * time.Minute) // the first TTL has ended, but its renewal has not
					checkRecordedCounters(t, unpackNode(t, name, source))
				})
			})
		}
	}
}

// recordCounters records the directory and the backup of a node that has run twice, an hour apart.
func recordCounters(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	for range 2 {
		a := fixture.StartAlone(t, "a", fixture.Dir(filepath.Join(dir, "node")))
		var hits model.Counter
		fixture.Must(t, a.Attach("hits", &hits))
		fixture.Must(t, a.Synced(ctx))
		fixture.Must(t, hits.Add(ctx, "page", 1))
		fixture.Must(t, hits.AddTTL(ctx, "page", 10, 2*time.Hour))
		fixture.Must(t, os.WriteFile(filepath.Join(dir, "backup"), fixture.Backup(t, a), 0o600))
		fixture.Must(t, a.Close())
		time.Sleep(time.Hour)
	}
	fixture.Record(t, *writeCounters, dir)
}

func checkRecordedCounters(t *testing.T, dir string) {
	a := fixture.StartAlone(t, "a", fixture.Dir(dir))
	var hits model.Counter
	fixture.Must(t, a.Attach("hits", &hits))
	if got := hits.Value("page"); got != 22 {
		t.Errorf("the counter is %d, want 22", got)
	}
	fixture.Must(t, hits.Add(t.Context(), "page", 1))
	time.Sleep(31 * time.Minute)
	if got := hits.Value("page"); got != 3 {
		t.Errorf("after an addition and the end of the TTL, the counter is %d, want 3", got)
	}
	fixture.CheckInvariants(t, a)
}
