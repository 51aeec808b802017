package e2e

import (
	"net"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// listenBoth opens a TCP and a UDP socket with the same loopback address and port.
func listenBoth(t *testing.T) (net.Listener, net.PacketConn) {
	t.Helper()
	for attempts := 1000; ; attempts-- {
		tcp, err := net.Listen("tcp", proctest.LoopbackHost()+":0")
		if err != nil {
			t.Fatal(err)
		}
		udp, err := net.ListenPacket("udp", tcp.Addr().String())
		if err == nil {
			return tcp, udp
		}
		tcp.Close()
		if attempts == 0 {
			t.Fatal(err)
		}
	}
}

// freeAddr returns an address for a daemon whose port must be known before it starts.
func freeAddr(t *testing.T) string {
	t.Helper()
	binary(t) // build first, or other tests would have a long time to take the port
	tcp, udp := listenBoth(t)
	tcp.Close()
	udp.Close()
	// A process that another test has just forked holds both sockets until its exec.
	addr := tcp.Addr().String()
	gossiptest.Eventually(t, addr+" is closed", func() bool {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
		}
		return err != nil
	})
	return addr
}
