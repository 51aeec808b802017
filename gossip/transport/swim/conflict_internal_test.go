//go:build long || race

// CI runs these tests only with the race detector.

package swim

import (
	"bytes"
	"context"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// Malformed queries and replies are counted, and those meant for another process are ignored. Only
// the reply to the pending query is accepted.
func TestQueries(t *testing.T) {
	tr, err := Start(context.Background(), Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tr.Close(doneContext()) }()
	pending := &query{nonce: bytes.Repeat([]byte{7}, nonceBytes), reply: make(chan tenure, 1)}
	tr.conflicts.pending.Store(pending)
	fixed := func(nonce byte) []byte {
		return append(bytes.Repeat([]byte{nonce}, nonceBytes), bytes.Repeat([]byte{9}, meta.IncarnationSize)...)
	}
	queryWith := func(length byte, rest string) []byte {
		return append(append(fixed(1), length), rest+string(queryTag)...)
	}
	for _, tt := range []struct {
		name    string
		payload []byte
		bad     uint64
	}{
		{"empty query", []byte{queryTag}, 1},
		{"truncated name", queryWith(9, "a"), 1},
		{"no address", queryWith(1, "a"), 1},
		{"bad address", queryWith(1, "anowhere:1"), 1},
		{"for another name", queryWith(1, "b127.0.0.1:1"), 0},
		{"own query", append(append(append(bytes.Clone(pending.nonce), tr.incarnation...), 1), "a127.0.0.1:1s"...), 0},
		{"empty reply", []byte{replyTag}, 1},
		{"reply without flags", append(fixed(7), replyTag), 1},
		{"long reply", append(fixed(7), 0, 0, replyTag), 1},
		{"reply to another query", append(fixed(8), 0, replyTag), 0},
	} {
		before := tr.Counters()["reject_malformed"]
		tr.delegate.NotifyMsg(tt.payload)
		if got := tr.Counters()["reject_malformed"] - before; got != tt.bad {
			t.Errorf("%s: counted %d times as malformed, want %d", tt.name, got, tt.bad)
		}
		if len(pending.reply) > 0 {
			t.Errorf("%s: accepted as the reply", tt.name)
		}
	}
	for range 2 { // a duplicate must not block
		tr.delegate.NotifyMsg(append(fixed(7), 0, replyTag))
	}
	if got := <-pending.reply; !bytes.Equal(got.incarnation, fixed(0)[nonceBytes:]) {
		t.Errorf("reply = %+v, want the incarnation that was sent", got)
	}
	tr.conflicts.pending.Store(nil)
	tr.delegate.NotifyMsg(append(fixed(7), 0, replyTag))
}
