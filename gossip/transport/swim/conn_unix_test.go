//go:build (long || race) && unix

// CI runs these tests only with the race detector.

package swim

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/stats"
)

// WriteNow writes as much as fits and never blocks. Those bytes arrive and are counted. It fails
// once the peer has reset the connection.
func TestWriteNow(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	table := &connTable{count: stats.New(nil), open: map[*conn]struct{}{}}
	c := table.track(raw, nil)
	defer c.Close()
	sent := bytes.Repeat([]byte("all of this, in this order"), 2<<20)
	total := 0
	for total < len(sent) { // more than the kernel buffers
		n, err := c.WriteNow(sent[total:])
		if err != nil {
			t.Fatal(err)
		}
		if total += n; n == 0 {
			break
		}
	}
	if total == 0 || total == len(sent) {
		t.Fatalf("wrote %d of %d bytes to a connection that is not read, want some but not all", total, len(sent))
	}
	if n := table.count.Values()["tcp_bytes_out"]; n != uint64(total) {
		t.Errorf("%d bytes were counted, want %d", n, total)
	}
	got := make([]byte, total)
	if _, err := io.ReadFull(far, got); err != nil || !bytes.Equal(got, sent[:total]) {
		t.Errorf("the received bytes differ from those written; read error: %v", err)
	}
	if n, err := c.WriteNow([]byte("more")); n != 4 || err != nil {
		t.Errorf("WriteNow after draining = %d, %v; want 4, nil", n, err)
	}
	if _, err := far.Read(make([]byte, 1)); err != nil { // on macOS, the data arrives after the write returns
		t.Fatal(err)
	}
	_ = far.Close() // closing with unread data resets the connection
	_, _ = raw.Read(make([]byte, 1))
	if n, err := c.WriteNow([]byte("more")); n != 0 || err == nil {
		t.Errorf("WriteNow after a reset = %d, %v; want 0 and an error", n, err)
	}
}
