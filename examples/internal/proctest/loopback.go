package proctest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// hasLoopbackRange reports whether the system serves all of 127.0.0.0/8, as Linux does.
var hasLoopbackRange = sync.OnceValue(func() bool {
	l, err := net.Listen("tcp", "127.1.2.3:0")
	if err == nil {
		l.Close()
	}
	return err == nil
})

// LoopbackHost returns a random loopback IP address, or 127.0.0.1 if the system has no other. When
// a daemon on such an address ends, no other test takes its ports. So it can restart on them, and
// its peers and clients cannot reach another test's daemon by mistake.
func LoopbackHost() string {
	if !hasLoopbackRange() {
		return "127.0.0.1"
	}
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
}

// UnusedAddr returns an address on a [LoopbackHost] that refuses connections until it is bound.
func UnusedAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", LoopbackHost()+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
