//go:build long || race

package swim_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// pastDepartures returns the encoding of n departures.
func pastDepartures(n uint64) (b []byte) {
	for id := range n {
		b = binary.BigEndian.AppendUint64(b, id+1)
		b = binary.BigEndian.AppendUint32(b, 1) // the revision
		b = binary.BigEndian.AppendUint32(b, 1) // the time
	}
	return b
}

// A meteredConn counts the bytes in both directions.
type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// The exchanges that follow a join do not repeat the departures.
func TestJoinTransfersDeparturesOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		want := pastDepartures(4000)
		old := start(t, nw.defaults("old"))
		old.parts.Roster.MergeDepartures(want)

		var traffic atomic.Int64
		cfg := nw.defaults("new", old.Addr())
		hooks := testhook.HooksOf(&cfg)
		dial := hooks.Dial
		hooks.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			return meteredConn{c, &traffic}, nil
		}
		joined := start(t, cfg)
		time.Sleep(time.Minute)
		if got := joined.parts.Roster.Departures(math.MaxInt); !bytes.Equal(got, want) {
			t.Errorf("the new node has %d bytes of departures, want %d", len(got), len(want))
		}
		if got := int(traffic.Load()); got >= 2*len(want) {
			t.Errorf("the join took %d bytes for %d bytes of departures, want less than twice that", got, len(want))
		}
	})
}

// A node pushes all departures to a non-member, and pulls them from a member whose departures differ.
func TestMissingDeparturesArrive(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.defaults("a"))
		b := start(t, nw.defaults("b"))
		transfer := func(from, to *testNode, want []byte) {
			t.Helper()
			from.parts.Roster.MergeDepartures(want)
			if err := a.parts.PushPull(b.Addr()); err != nil {
				t.Fatal(err)
			}
			if got := to.parts.Roster.Departures(math.MaxInt); !bytes.Equal(got, want) {
				t.Errorf("got %d bytes of departures, want %d", len(got), len(want))
			}
		}
		transfer(a, b, pastDepartures(200))
		transfer(b, a, pastDepartures(201))
	})
}
