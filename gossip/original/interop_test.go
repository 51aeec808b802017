package original_test

import (
	"fmt"
	"net"
	"reflect"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

// Writes replicate in both directions between nodes and a JavaScript peer, even with unusual
// characters.
func TestNPMModel(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	cluster := gossiptest.Start(t, "a", "b")
	var a, b original.Map[any]
	for name, m := range map[string]*original.Map[any]{"a": &a, "b": &b} {
		if err := cluster.Node(name).Attach("board", m); err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	if err := a.Set(ctx, "from <Go> & é€😀", 1.5); err != nil {
		t.Fatal(err)
	}
	p.call("create", "A", "model")
	p.call("call", "A", "set", "from \u2028\"JS\"\\", map[string]any{"é€😀": nil})
	p.call("connect", "A", serve(t, func(c net.Conn) error { return a.Sync(ctx, c, original.SyncConfig{Live: true}) }))
	cluster.Agree()
	want := map[string]any{"from <Go> & é€😀": 1.5, "from \u2028\"JS\"\\": map[string]any{"é€😀": nil}}
	if got := p.call("state", "A"); !reflect.DeepEqual(got, want) {
		t.Errorf("the peer shows %v", got)
	}
	if got := mapKind.state(&b); !reflect.DeepEqual(got, want) {
		t.Errorf("the other node shows %v", got)
	}
}

// Each SyncConfig works with the matching stream options of the npm module.
func TestNPMStreamOptions(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	both, toNode, toPeer := [2]bool{true, true}, [2]bool{true, false}, [2]bool{false, true}
	for i, tt := range []struct {
		theirs string
		ours   original.SyncConfig
		goes   [2]bool // whether updates reach the node, and the peer
	}{
		{`{}`, original.SyncConfig{Live: true}, both},
		{`{}`, original.SyncConfig{}, both},
		{`{"tail":false}`, original.SyncConfig{Live: true}, both},
		{`{"tail":false}`, original.SyncConfig{}, both},
		{`{}`, original.SyncConfig{ReadOnly: true}, toNode},
		{`{}`, original.SyncConfig{ReadOnly: true, Live: true}, toNode},
		{`{}`, original.SyncConfig{WriteOnly: true, Live: true}, toPeer},
		{`{"writable":false}`, original.SyncConfig{Live: true}, toNode},
		{`{"writable":false,"clock":true}`, original.SyncConfig{}, toNode},
		{`{"readable":false}`, original.SyncConfig{WriteOnly: true, Live: true}, toPeer},
		{`{}`, original.SyncConfig{Live: true, Header: acceptAll}, both},
		{`{}`, original.SyncConfig{ReadOnly: true, Header: acceptAll}, toNode},
		{`{}`, original.SyncConfig{WriteOnly: true, Live: true, Header: acceptAll}, toPeer},
		{`{"writable":false}`, original.SyncConfig{Live: true, Header: acceptAll}, toNode},
		{`{"readable":false,"sendClock":true}`, original.SyncConfig{WriteOnly: true, Live: true, Header: acceptAll}, toPeer},
	} {
		m := attach(t, new(original.Map[any]))
		if err := m.Set(t.Context(), "node", 1.0); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		port := serve(t, func(c net.Conn) error {
			ended <- m.Sync(t.Context(), c, tt.ours)
			return nil
		})
		id := fmt.Sprint("options-", i)
		p.call("create", id, "model")
		p.call("call", id, "set", "peer", 2)
		p.call("connect", id, port, rawJSON(tt.theirs))
		if tt.goes[1] {
			p.call("until", id, "node")
		}
		p.call("disconnect", id)
		err := <-ended
		_, toNode := m.Get("peer")
		_, toPeer := p.call("state", id).(map[string]any)["node"]
		if got := [2]bool{toNode, toPeer}; err != nil || got != tt.goes {
			t.Errorf("%s and %+v: %v, to the node and to the peer: %v, want %v", tt.theirs, tt.ours, err, got, tt.goes)
		}
	}
}
