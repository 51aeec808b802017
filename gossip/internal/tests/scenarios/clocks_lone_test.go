//go:build long || race

package scenarios

import (
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A lanConn delays each write by a fraction of a millisecond, which timestamps cannot represent.
type lanConn struct{ net.Conn }

func (c lanConn) Write(b []byte) (int, error) {
	time.Sleep(137 * time.Microsecond)
	return c.Conn.Write(b)
}

// The device has not written, so it adopts the server's time, and so must its groups.
func TestGroupAdoptsLoneServersTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startSkewedDevice(t, gossip.Config{Name: "server"}, 0)
		device := joinWithClock(t, gossiptest.Start(t), gossip.Config{Name: "device"}, time.Minute)

		near, far := net.Pipe()
		var calls sync.WaitGroup
		t.Cleanup(calls.Wait)
		calls.Go(func() { server.Sync(t.Context(), lanConn{far}, gossip.SyncConfig{Live: true, Client: true}) })
		calls.Go(func() { device.Sync(t.Context(), near, gossip.SyncConfig{Live: true}) })
		time.Sleep(2 * time.Second)

		writer := server.joinGroup()
		reader := device.joinGroup()
		reader.stayConnected(writer.Node, true)
		writer.addSessions(10 * time.Second)
		time.Sleep(8 * time.Second)
		reader.wantSessions(clockSessions)
	})
}

// Messages from the gateway's own client must not make it expire values by its fast clock.
func TestGatewayAheadOfLoneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startSkewedDevice(t, gossip.Config{Name: "server"}, 0)
		gateway := startSkewedDevice(t, gossip.Config{Name: "gateway"}, time.Minute)
		device := startSkewedDevice(t, gossip.Config{Name: "device"}, 0)
		gateway.stayConnected(server.Node, true)
		device.stayConnected(gateway.Node, true)
		time.Sleep(2 * time.Second)

		server.addSessions(10 * time.Second)
		time.Sleep(8 * time.Second)
		gateway.wantSessions(clockSessions)

		time.Sleep(4 * time.Second)
		gateway.wantSessions(0)
	})
}

// A member restarts before the rest of its cluster, which may yet outvote the server's clock.
func TestRestartBesideFastLoneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, others := startRightServers(t, 2)
		cfg := gossip.Config{Name: "member", Dir: t.TempDir()}
		member := joinWithClock(t, c, cfg, 0)
		member.addSessions(5 * time.Minute)
		c.Agree()
		fixture.Must(t, member.Close())
		for _, n := range others {
			fixture.Must(t, n.Close())
		}

		member = joinWithClock(t, c, cfg, 0)
		server := startSkewedDevice(t, gossip.Config{Name: "fast"}, 8*time.Minute)
		member.stayConnected(server.Node, true)
		time.Sleep(5 * time.Second)
		member.wantSessions(clockSessions)
	})
}

// The device keeps its own time, but its groups expire values by the server's, as it does.
func TestGroupAheadOfLoneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startSkewedDevice(t, gossip.Config{Name: "server"}, 0)
		device := startSkewedDevice(t, gossip.Config{Name: "device"}, time.Minute)
		writer := server.joinGroup()
		reader := device.joinGroup()
		device.stayConnected(server.Node, true)
		reader.stayConnected(writer.Node, true)
		time.Sleep(2 * time.Second)

		writer.addSessions(10 * time.Second)
		time.Sleep(8 * time.Second)
		reader.wantSessions(clockSessions)

		time.Sleep(4 * time.Second)
		reader.wantSessions(0)
	})
}

// A group that has never had a peer holds only the device's own values, which need no delay.
func TestLocalGroupIgnoresSlowLoneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startSkewedDevice(t, gossip.Config{Name: "server"}, -time.Minute)
		device := startSkewedDevice(t, gossip.Config{Name: "device"}, 0)
		local := device.joinGroup()
		device.stayConnected(server.Node, true)
		time.Sleep(2 * time.Second)

		local.addSessions(10 * time.Second)
		time.Sleep(12 * time.Second)
		local.wantSessions(0)
	})
}
