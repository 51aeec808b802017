package blob_test

import (
	"flag"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

var writeJournal = flag.String("write-journal", "", "record a journal with names in the new file testdata/NAME.zip")

// journalNames are the names of the one blob in recordJournal.
var journalNames = []string{"plain", "not UTF-8: \xff"}

// The current code reads the names in the journals that earlier releases wrote. It recovers a blob unless the
// cluster has a pin for each of them.
func TestJournalNamesOfReleases(t *testing.T) {
	if *writeJournal != "" {
		inCluster(t, recordJournal)
	}
	for _, recording := range []string{"journal-31e2fee4", "journal-9502752a", "journal-f4a2bcfa", "journal-a0397c6b", "journal-6efe84a0", "journal-10950892", "journal-0886de07", "journal-728828c9", "journal-3038a91f"} {
		for lost, pinned := range map[string][]string{"none": journalNames, "first": journalNames[1:], "second": journalNames[:1]} {
			t.Run(recording+"/"+lost+" lost", func(t *testing.T) {
				inCluster(t, func(t *testing.T, c *cluster) {
					time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
					checkRecordedJournal(t, c, fixture.Unpack(t, recording), pinned)
				})
			})
		}
	}
}

// recordJournal records the directory of a running store, without its pins.
func recordJournal(t *testing.T, c *cluster) {
	a := c.start("a")
	for _, name := range journalNames {
		a.put(name, []byte("lost"), 1)
	}
	time.Sleep(repairTime)
	synctest.Wait()
	fixture.Record(t, *writeJournal, c.dirs["a"])
}

func checkRecordedJournal(t *testing.T, c *cluster, dir string, pinned []string) {
	b := c.start("b")
	want := map[string]string{}
	for _, name := range pinned {
		b.put(name, []byte("lost"), 1)
		want[name] = "1 of " + lostRef
	}
	if len(pinned) < len(journalNames) {
		want["recovered/"+lostRef] = "1 of " + lostRef
	}
	c.dirs["a"] = dir
	a := c.start("a")
	time.Sleep(repairTime)
	wantPins(t, "pins", a.Pins(), want)
}
