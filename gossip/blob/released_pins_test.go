package blob_test

import (
	"flag"
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var writePins = flag.String("write-pins", "", "record hidden pins and a journal in the new file testdata/NAME.zip")

// The references of the blobs in recordHiddenPins. Each is named after its content.
const (
	lostRef    = "552cdbe45102bf2a75d9c39948e00c0f8093ed5e8cb6de41b29e9dc7555a94fe-4"
	firstRef   = "c1995afabcdbe4c48cb9909bfe230f74e46b24c47dc6a171e60e2846b5ff45a9-5"
	oldRef     = "a1d19802ef810264a842cd2ae5869784b0a26d908b56c31b079063c5bc3f0ddf-3"
	pendingRef = "12a5013d9348932d3deb08eb1aa630c34865832d077939792c4f94321100ec1b-7"
	stagedRef  = "d18a8472652dcd717e24fd2f3d0692a2166a5570508405af96045e377b79d36c-6"
)

// A pinRecording has the parts of a recording that vary from one to the next.
type pinRecording struct {
	name   string
	staged string            // the key of the temporary pin
	writes map[string]string // the write that pinned each blob, according to the journal
}

var pinRecordings = []pinRecording{{
	name:   "pins-1d742eda",
	staged: "\x00put/KAPQJB3WZ66MYIOF66KNS5JNZS",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-31e2fee4",
	staged: "\x00put/2XLI6TSM7SIGLVUPWMGTAKIICF",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-9502752a",
	staged: "\x00put/QLPKF2WUWN4VHLWFO6B43H3Z2M",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-f4a2bcfa",
	staged: "\x00put/BG3POC343OHWOA6O5W7X42N3BS",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-a0397c6b",
	staged: "\x00put/2VZBHTD5URP25VA7VUTEQEINEM",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-6efe84a0",
	staged: "\x00put/DUUE6GVLJ7HBWTOQHASK7G5TGU",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-10950892",
	staged: "\x00put/ELX7KES4V4DSNYHYFLLFOCMVT6",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-0886de07",
	staged: "\x00put/GO3RHRHUUNR62KABEA5OUKO7QP",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-728828c9",
	staged: "\x00put/TLRU6X4ZJVAG6HFFDUABDCS7X6",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}, {
	name:   "pins-3038a91f",
	staged: "\x00put/D3A6J5H3MKRH4P7BBWQUJBOORU",
	writes: map[string]string{
		lostRef:    `946688340001 3 "a"`,
		firstRef:   `946688340002 4 "a"`,
		oldRef:     `946688340002 7 "a"`,
		pendingRef: `946688340002 10 "a"`,
	},
}}

// The current code reads the hidden pins and the journals that earlier releases wrote.
func TestHiddenPinsOfReleases(t *testing.T) {
	if *writePins != "" {
		inCluster(t, recordHiddenPins)
	}
	for _, r := range pinRecordings {
		t.Run(r.name+"/pins", func(t *testing.T) { inCluster(t, r.checkPins) })
		t.Run(r.name+"/journal", func(t *testing.T) { inCluster(t, r.checkJournal) })
	}
}

// recordHiddenPins records a node that has each kind of hidden pin, as a crash during a Put leaves it.
func recordHiddenPins(t *testing.T, c *cluster) {
	time.Sleep(59 * time.Minute) // the temporary pin lasts until the checks begin
	dir, ctx := t.TempDir(), within(t, time.Minute)
	c.dirs["a"] = filepath.Join(dir, "blobs")
	a := c.start("a")
	a.put("lost", []byte("lost"), 1)
	a.crash() // the node has no directory, so it loses the pin

	c.nodeOptions = map[string][]fixture.Option{"a": {fixture.Dir(filepath.Join(dir, "node"))}}
	a = c.start("a")
	a.awaitPin("recovered/" + lostRef)
	_, err := a.Put(ctx, "new", strings.NewReader("first"), 2)
	wantError(t, "Put of a new name", err, blob.ErrTooFewCopies)
	a.put("replaced", []byte("old"), 1)
	_, err = a.Put(ctx, "replaced", strings.NewReader("pending"), 3)
	wantError(t, "Put of an existing name", err, blob.ErrTooFewCopies)

	c.start("b")
	c.awaitStores()
	c.net.Partition([]string{"a"})
	go a.Put(ctx, "interrupted", strings.NewReader("staged"), 2) // waits for b
	synctest.Wait()
	fixture.Must(t, a.node.Flush(ctx))
	fixture.Record(t, *writePins, dir)
}

func (r pinRecording) checkPins(t *testing.T, c *cluster) {
	time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
	dir := fixture.Unpack(t, r.name)
	c.dirs["a"] = filepath.Join(dir, "blobs")
	c.options = []fixture.Option{fixture.Dir(filepath.Join(dir, "node"))}
	a := c.start("a", keepBriefly)
	keys := a.node.Model(blob.PinsSpace).(*model.Map[blob.Pin])
	want := map[string]string{
		r.staged:              "2 of " + stagedRef,
		"new\x00first":        "2 of " + firstRef,
		"replaced":            "1 of " + oldRef,
		"replaced\x00pending": "3 of " + pendingRef,
		r.claim(lostRef):      "1 of " + lostRef,
	}
	wantPins(t, "keys", keys.All(), want)

	time.Sleep(2 * repairTime) // the temporary pin expires, and its copy is deleted
	delete(want, r.staged)
	wantPins(t, "keys after the temporary pin has expired", keys.All(), want)
	wantPins(t, "pins", a.Pins(), map[string]string{
		"new":                  "2 of " + firstRef,
		"replaced":             "1 of " + oldRef,
		"recovered/" + lostRef: "1 of " + lostRef,
	})
	a.mustReadName("new", []byte("first"))
	a.mustReadName("replaced", []byte("old"))
	a.mustReadName("recovered/"+lostRef, []byte("lost"))
	c.wantHolders([]byte("pending"), "a")
	c.wantHolders([]byte("staged"))

	for _, name := range []string{"new", "replaced", "recovered/" + lostRef} {
		fixture.Must(t, a.Unpin(t.Context(), name))
	}
	a.wantKeys()
}

// checkJournal opens the blobs without their pins. The store claims exactly the writes in its journal.
func (r pinRecording) checkJournal(t *testing.T, c *cluster) {
	time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
	c.dirs["a"] = filepath.Join(fixture.Unpack(t, r.name), "blobs")
	a := c.start("a", keepBriefly)
	time.Sleep(repairTime)
	want := map[string]string{}
	for ref := range r.writes {
		want[r.claim(ref)] = "1 of " + ref
	}
	wantPins(t, "keys", a.node.Model(blob.PinsSpace).(*model.Map[blob.Pin]).All(), want)
	a.mustReadName("recovered/"+pendingRef, []byte("pending"))
}

// claim returns the key that replaces the lost pin of a blob.
func (r pinRecording) claim(ref string) string {
	return "recovered/" + ref + "\x00lost " + r.writes[ref]
}

// wantPins compares pins with descriptions of the form "COPIES of REF".
func wantPins(t *testing.T, what string, pins iter.Seq2[string, blob.Pin], want map[string]string) {
	t.Helper()
	got := map[string]string{}
	for name, pin := range pins {
		got[name] = fmt.Sprint(pin.Copies, " of ", pin.Ref)
	}
	if !maps.Equal(got, want) {
		t.Errorf("the %s are %q, want %q", what, got, want)
	}
}
