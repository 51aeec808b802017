package sealed_test

import (
	"flag"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
)

var writeValues = flag.String("write-values", "", "record sealed values in the new file testdata/NAME.zip")

// The current code reads the sealed values that earlier releases wrote.
func TestValuesOfReleases(t *testing.T) {
	if *writeValues != "" {
		bubble.Test(t, recordValues)
	}
	for _, name := range []string{"values-d4e7f7d0", "values-1d742eda", "values-31e2fee4", "values-9502752a", "values-f4a2bcfa", "values-a0397c6b", "values-6efe84a0", "values-10950892", "values-0886de07", "values-728828c9", "values-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedValues(t, fixture.Unpack(t, name))
			})
		})
	}
}

// The recorded values are sealed with keys of all three sizes.
var (
	key16 = []byte("test key, 16 B..")
	key24 = []byte("test key with 24 bytes..")
	key32 = []byte("test key that has all 32 bytes..")
)

type decimalCodec struct{}

func (decimalCodec) Append(b []byte, v int) ([]byte, error) {
	return strconv.AppendInt(b, int64(v), 10), nil
}

func (decimalCodec) Decode(b []byte) (int, error) { return strconv.Atoi(string(b)) }

// A recordedNode has a sealed map for each encoding.
type recordedNode struct {
	node            *fixture.Node
	text            *sealed.Map[string]
	bytes           *sealed.Map[[]byte]
	msgpack, custom *sealed.Map[int]
}

func openIn(t *testing.T, dir string, keys *sealed.Keyring) recordedNode {
	t.Helper()
	n := fixture.StartAlone(t, "a", fixture.Dir(dir))
	custom, err := sealed.Attach[int](n.Node, "custom", keys, decimalCodec{})
	check(t, err)
	return recordedNode{n, attach[string](t, n.Node, "text", keys), attach[[]byte](t, n.Node, "bytes", keys), attach[int](t, n.Node, "msgpack", keys), custom}
}

// recordedExpiry is a day after the start of a bubble.
var recordedExpiry = time.Date(2000, 1, 2, 0, 0, 0, 0, time.UTC)

// recordValues records a node's directory in the middle of a key rotation.
func recordValues(t *testing.T) {
	dir, ctx, keys := t.TempDir(), t.Context(), keyring(t, key16)
	n := openIn(t, dir, keys)
	check(t, n.text.Set(ctx, "key16", "first"), n.text.Set(ctx, "resealed", "moved"))
	check(t, keys.SetKeys(key24), n.text.Set(ctx, "key24", "second"))
	check(t, keys.SetKeys(key32, key16), n.text.Reseal(ctx, "resealed"))
	check(t, n.text.Set(ctx, "empty", ""), n.text.Set(ctx, "deleted", "gone"), n.text.Delete(ctx, "deleted"))
	time.Sleep(time.Second) // only the first write in a millisecond has an exact expiry time
	check(t, n.text.SetTTL(ctx, "expires", "héllo", time.Until(recordedExpiry)), n.text.SetTTL(ctx, "expired", "gone", time.Minute))
	check(t, n.bytes.Set(ctx, "\x00\xff", []byte{0, 1, 255}), n.msgpack.Set(ctx, "k", -70_000), n.custom.Set(ctx, "k", 42))
	check(t, n.node.Close())
	fixture.Record(t, *writeValues, dir)
}

func checkRecordedValues(t *testing.T, dir string) {
	n := openIn(t, dir, keyring(t, key32, key24, key16))
	wantContents(t, n.text, map[string]string{"key16": "first", "key24": "second", "resealed": "moved", "empty": "", "expires": "héllo"})
	wantContents(t, n.bytes, map[string][]byte{"\x00\xff": {0, 1, 255}})
	wantContents(t, n.msgpack, map[string]int{"k": -70_000})
	wantContents(t, n.custom, map[string]int{"k": 42})
	if e, _, err := n.text.Lookup("expires"); err != nil || !e.Expires.Equal(recordedExpiry) {
		t.Errorf("Lookup = %+v, %v; want the expiry time %v", e, err, recordedExpiry)
	}
	if got, want := slices.Sorted(n.text.Stale()), []string{"key16", "key24"}; !slices.Equal(got, want) {
		t.Errorf("Stale = %q, want %q", got, want)
	}
}

func wantContents[V any](t *testing.T, m *sealed.Map[V], want map[string]V) {
	t.Helper()
	got := map[string]V{}
	for item, err := range m.All() {
		check(t, err)
		got[item.Key] = item.Value
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the map has %#v, want %#v", got, want)
	}
}
