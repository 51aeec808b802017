//go:build long || race

package original_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Everything that a node sends is ASCII, and escaping does not push an update over a size limit.
func TestNonASCIIText(t *testing.T) {
	t.Parallel()
	start := func() *original.Map[string] {
		return startMapWith(t, memnet.New(memnet.Config{}), gossip.Config{Name: "né", MaxUpdate: 6 << 20})
	}
	from, to := start(), start()
	want := map[string]string{"日本語😀": "é\u2028\ufffd", `\u00e9`: `\é\\u00e9`, "large": strings.Repeat("é", original.MaxLine/6+1)}
	for key, value := range want {
		if err := from.Set(t.Context(), key, value); err != nil {
			t.Fatal(err)
		}
	}
	var dump bytes.Buffer
	if err := from.Sync(t.Context(), &dump, original.SyncConfig{WriteOnly: true, Metadata: "ü"}); err != nil {
		t.Fatal(err)
	}
	if i := slices.IndexFunc(dump.Bytes(), func(c byte) bool { return c >= 0x80 }); i >= 0 {
		t.Errorf("the dump is not ASCII at %.40q", dump.Bytes()[i:])
	}
	if err := to.Sync(t.Context(), &dump, original.SyncConfig{ReadOnly: true}); err != nil {
		t.Fatal(err)
	}
	if got := maps.Collect(to.All()); !maps.Equal(got, want) {
		t.Errorf("got %.40q, want %.40q", got, want)
	}
}

// The npm module receives text intact, however the socket splits it.
func TestNonASCIITextReachesPeer(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	m := attach(t, new(original.Map[any]))
	want := map[string]any{}
	for i := range 20 {
		key, value := fmt.Sprint("鍵", i), strings.Repeat("日本語😀", 5000)
		want[key] = value
		if err := m.Set(t.Context(), key, value); err != nil {
			t.Fatal(err)
		}
	}
	p.call("create", "A", "model")
	p.call("connect", "A", serve(t, func(c net.Conn) error { return m.Sync(t.Context(), c, original.SyncConfig{Live: true}) }))
	if got := p.call("state", "A"); !reflect.DeepEqual(got, want) {
		t.Error("the peer's text differs from the text that the node wrote")
	}
}

// Names that differ only in a lone surrogate stay distinct: keys, sources, rows, and columns.
func TestLoneSurrogates(t *testing.T) {
	t.Parallel()
	m := attach(t, new(original.Map[json.RawMessage]))
	updates := []string{`[["\ud83d","\udc00"],1,"\ud800"]`, `[["\ud83e","b"],1,"\ud801"]`, `[["\ufffd","c"],1,"\ufffd"]`}
	if _, err := exchange(t, m, original.SyncConfig{}, slices.Concat([]string{peerHeader}, updates, []string{syncLine})...); err != nil || m.Len() != 3 {
		t.Fatalf("got %d keys and %v, want 3 keys", m.Len(), err)
	}
	if got, _ := m.Get("\xed\xa0\xbd"); string(got) != `"\udc00"` {
		t.Errorf("got the value %s, want it unchanged", got)
	}
	got, err := exchange(t, m, original.SyncConfig{}, `{"id":"X","clock":{"\ud801":1}}`, syncLine)
	if want := []string{updates[0], updates[2], syncLine}; err != nil || !slices.Equal(got, want) {
		t.Errorf("sent %q, %v; want %q", got, err, want)
	}
	for key := range m.All() {
		if err := m.Delete(t.Context(), key); err != nil {
			t.Error(err)
		}
	}
	if m.Len() != 0 {
		t.Errorf("%d keys remain after deleting all", m.Len())
	}

	doc := attach(t, new(original.Doc))
	_, err = exchange(t, doc, original.SyncConfig{}, peerHeader, `[["\ud83d",{"\ud83d":1}],1,"X"]`, `[["\ud83d",{"\ud83e":2}],2,"X"]`, `[["\ud83e",{"a":3}],3,"X"]`, syncLine)
	row, _ := doc.Get("\xed\xa0\xbd")
	if err = errors.Join(err, doc.Set(t.Context(), "copy", row)); err != nil || doc.Len() != 3 || len(row) != 2 {
		t.Fatalf("got %d rows, the row %q, and %v; want 3 rows and 2 columns", doc.Len(), row, err)
	}
	if got, _ := doc.Get("copy"); !maps.Equal(got, row) {
		t.Errorf("the copy is %q, want %q", got, row)
	}
}

type textValue struct{ text string }

func (v textValue) MarshalText() ([]byte, error) { return []byte(v.text), nil }

func TestInvalidUTF8IsRefused(t *testing.T) {
	t.Parallel()
	const bad = "caf\xe9"
	ctx := t.Context()
	m, doc, events := attach(t, new(original.Map[any])), attach(t, new(original.Doc)), attach(t, new(original.Events))
	_, fromPeer := exchange(t, m, original.SyncConfig{}, peerHeader, `[["`+bad+`",1],1,"X"]`, syncLine)
	for what, err := range map[string]error{
		"key":           m.Set(ctx, bad, 1),
		"deleted key":   m.Delete(ctx, bad),
		"split pair":    m.Set(ctx, "\xed\xa0\xbd\xed\xb8\x80", 1),
		"value":         m.Set(ctx, "k", bad),
		"nested value":  m.Set(ctx, "k", &struct{ A []any }{[]any{bad}}),
		"nested key":    m.Set(ctx, "k", map[string]int{bad: 1}),
		"raw JSON":      m.Set(ctx, "k", json.RawMessage(`"`+bad+`"`)),
		"TextMarshaler": m.Set(ctx, "k", []any{textValue{bad}}),
		"row":           doc.Set(ctx, bad, original.Row{"a": 1}),
		"column":        doc.Set(ctx, "r", original.Row{bad: 1}),
		"cell":          doc.Set(ctx, "r", original.Row{"a": bad}),
		"event":         events.Emit(ctx, bad),
		"argument":      events.Emit(ctx, "e", bad),
		"peer's key":    fromPeer,
	} {
		if err == nil || !strings.Contains(err.Error(), "not valid UTF-8") {
			t.Errorf("%s: got %v, want an error about UTF-8", what, err)
		}
	}
	if n := m.Len() + doc.Len() + events.Len(); n != 0 {
		t.Errorf("%d refused writes were stored", n)
	}
	valid := struct {
		Text    string
		Bytes   []byte
		Raw     json.RawMessage
		Omitted string `json:"-"`
		hidden  string
	}{"\ufffd", []byte(bad), json.RawMessage(`"\ufffd"`), bad, bad}
	if err := m.Set(ctx, "\ufffd", valid); err != nil {
		t.Errorf("a real U+FFFD: %v", err)
	}
}
