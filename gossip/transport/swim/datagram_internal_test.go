//go:build long || race

// CI runs these tests only with the race detector.

package swim

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/certs"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// Datagrams that are dropped because the transport is stopping are not reported as an overload.
func TestClosedQueuesAreNotFull(t *testing.T) {
	tr, err := Start(t.Context(), Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tr.Close(doneContext()) }()
	tr.inbox.Close() // Close does this while memberlist still delivers datagrams
	tr.handleDatagram([]byte("late"))
	stopped := certs.NewSessions(doneContext(), certs.Config{MaxDials: 1, MaxWaiting: 1}, tr.count)
	if err := stopped.With(meta.Contact{Addr: tr.socks.addr}, func(*certs.Session) error { return nil }); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"drop_receive_queue_full", "drop_send_queue_full"} {
		if got := tr.Counters()[name]; got != 0 {
			t.Errorf("%s = %d, want 0", name, got)
		}
	}
}
