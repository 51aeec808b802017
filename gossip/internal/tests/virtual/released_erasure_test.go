package virtual

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var writeErased = flag.String("write-erased", "", "record a text and a list with erased elements in the new file testdata/NAME.zip")

// The current code reads the copies and anchors that a release stored for lists and texts. It
// merges concurrent copies, and goes on erasing the elements of the same runs.
func TestErasedElementsOfReleases(t *testing.T) {
	if *writeErased != "" {
		bubble.Test(t, recordErased)
	}
	for _, name := range []string{"erased-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedErasure(t, fixture.Unpack(t, name))
			})
		})
	}
}

// recordErased records two nodes that have each removed another part of the same insert, while
// they were cut off. It also records a cursor from before the removals.
func recordErased(t *testing.T) {
	net, dir, ctx := memnet.New(memnet.Config{}), t.TempDir(), t.Context()
	a, b := startTyped(t, net, "a", dir), startTyped(t, net, "b", dir)
	fixture.Must(t, a.texts.Insert(ctx, "t", 0, "<apple|banana|cherry>"))
	fixture.Must(t, a.lists.Append(ctx, "l", "first", "apple", "banana", "cherry", "last"))
	time.Sleep(10 * time.Second)

	cursor, err := a.texts.Cursor("t", len("<apple|banana|")).MarshalText()
	fixture.Must(t, err)
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "cursor"), cursor, 0o600))

	net.Partition([]string{"a"}, []string{"b"})
	fixture.Must(t, a.texts.Remove(ctx, "t", len("<"), len("apple")))
	fixture.Must(t, a.lists.Remove(ctx, "l", 1, 1))
	fixture.Must(t, b.texts.Remove(ctx, "t", len("<apple|"), len("banana")))
	fixture.Must(t, b.lists.Remove(ctx, "l", 2, 1))

	fixture.Must(t, a.Close())
	fixture.Must(t, b.Close())
	recordTrimmed(t, *writeErased, dir)
}

func checkRecordedErasure(t *testing.T, dir string) {
	net, ctx := memnet.New(memnet.Config{}), t.Context()
	net.Partition([]string{"a"}, []string{"b"})
	a, b := startTyped(t, net, "a", dir), startTyped(t, net, "b", dir)
	wantValues(t, "from its directory", map[string]string{"text": "<|banana|cherry>", "list": "[first banana cherry last]"}, a)
	wantValues(t, "from its directory", map[string]string{"text": "<apple||cherry>", "list": "[first apple cherry last]"}, b)
	wantInBackup(t, a, map[string]bool{"apple": false, "banana": true})
	wantInBackup(t, b, map[string]bool{"apple": true, "banana": false})

	net.Heal()
	time.Sleep(5 * time.Minute)
	wantValues(t, "after the merge", map[string]string{"text": "<||cherry>", "list": "[first cherry last]"}, a, b)
	wantInBackup(t, b, map[string]bool{"apple": false, "banana": false, "cherry": true})

	var cursor model.Cursor
	fixture.Must(t, cursor.UnmarshalText(readRecorded(t, dir, "cursor")))
	if got := b.texts.Index("t", cursor); got != len("<||") {
		t.Errorf("the stored cursor is at %d, want %d", got, len("<||"))
	}

	fixture.Must(t, b.texts.Remove(ctx, "t", len("<||"), len("cherry")))
	fixture.Must(t, b.lists.Remove(ctx, "l", 1, 1))
	time.Sleep(time.Minute)
	wantValues(t, "after new removals", map[string]string{"text": "<||>", "list": "[first last]"}, a, b)
	wantInBackup(t, a, map[string]bool{"cherry": false, "first": true})
	fixture.CheckInvariants(t, a.Node, b.Node)
}

// wantInBackup checks which words a backup of n contains.
func wantInBackup(t *testing.T, n *typedNode, want map[string]bool) {
	t.Helper()
	backup := fixture.Backup(t, n.Node)
	for word, wantWord := range want {
		if got := bytes.Contains(backup, []byte(word)); got != wantWord {
			t.Errorf("the backup of %s contains %q: %t, want %t", n.Name, word, got, wantWord)
		}
	}
}
