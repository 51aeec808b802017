package blob_test

import (
	"errors"
	"flag"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var writeBlobs = flag.String("write-blobs", "", "record blobs and pins in the new file testdata/NAME.zip")

// The current code reads the blobs and pins that earlier releases wrote.
func TestBlobsOfReleases(t *testing.T) {
	if *writeBlobs != "" {
		bubble.Test(t, recordBlobs)
	}
	for _, name := range []string{"blobs-d4e7f7d0", "blobs-1d742eda", "blobs-31e2fee4", "blobs-9502752a", "blobs-f4a2bcfa", "blobs-a0397c6b", "blobs-6efe84a0", "blobs-10950892", "blobs-0886de07", "blobs-728828c9", "blobs-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedBlobs(t, fixture.Unpack(t, name))
			})
		})
	}
}

const (
	emptyRef    = "af5570f5a1810b7af78caf4bc70a660f0df51e42baf91d4de5b2328de0e83dfc-0"
	smallRef    = "7a323e1df0850af1b978cc2b92df16887b1a81953d102356a84ea8d227ebddf1-9"
	largeRef    = "8b1301d2bf21c0af2585fa3c06dcbe9d0669e19b8e1600005f6f8facf7f1f776-1100000"
	unpinnedRef = "a39e4ca3f3103111cb67e7d33b3c0fbf771ceef344d6da7ae969da1ffffea85f-8"
)

// recordedContent is the content of each recorded blob.
var recordedContent = map[string]string{
	emptyRef:    "",
	smallRef:    "small\r\n\x00\xff",
	largeRef:    strings.Repeat("0123456789", 110_000), // two chunks
	unpinnedRef: "unpinned",
}

// openIn starts a stored node and its store in subdirectories of dir.
func openIn(t *testing.T, net *memnet.Network, name, dir string) (s *blob.Store, stop func() error) {
	t.Helper()
	node := fixture.StartBare(t, net, name, fixture.Dir(filepath.Join(dir, "node"))).Node
	s, err := blob.Open(within(t, time.Minute), node, blob.Config{Dir: filepath.Join(dir, "blobs")})
	fixture.Must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s, func() error { return errors.Join(s.Close(), node.Close()) }
}

// recordBlobs records a node with blobs of its own, and a copy of one that another node stored.
func recordBlobs(t *testing.T) {
	net, dir, ctx := memnet.New(memnet.Config{}), t.TempDir(), within(t, 10*time.Minute)
	a, stop := openIn(t, net, "a", dir)
	b, _ := openIn(t, net, "b", t.TempDir())
	put := func(s *blob.Store, name, ref string, copies int) {
		_, err := s.Put(ctx, name, strings.NewReader(recordedContent[ref]), copies)
		fixture.Must(t, err)
	}
	put(a, "empty", emptyRef, 1)
	put(a, "small", smallRef, 1)
	put(a, "Second name/é", smallRef, 2)
	put(b, "large", largeRef, 2)
	put(a, "unpinned", unpinnedRef, 1)
	fixture.Must(t, errors.Join(a.Unpin(ctx, "unpinned"), stop()))
	fixture.Record(t, *writeBlobs, dir)
}

func checkRecordedBlobs(t *testing.T, dir string) {
	s, _ := openIn(t, memnet.New(memnet.Config{}), "a", dir)
	if got := s.Status().Blobs; got != len(recordedContent) {
		t.Errorf("the store has %d complete copies, want %d", got, len(recordedContent))
	}
	for text, want := range recordedContent {
		ref, err := blob.ParseRef(text)
		fixture.Must(t, err)
		r, err := s.Get(within(t, time.Minute), ref)
		fixture.Must(t, err)
		got, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil || string(got) != want {
			t.Errorf("%s is read as %.20q in %d bytes, %v; want %.20q", text, got, len(got), err, want)
		}
	}
	// A store that did not recognize its directory's marker or journal would pin the unpinned blob.
	time.Sleep(repairTime)
	want := map[string]string{"empty": "1 of " + emptyRef, "small": "1 of " + smallRef, "Second name/é": "2 of " + smallRef, "large": "2 of " + largeRef}
	wantPins(t, "pins", s.Pins(), want)
}
