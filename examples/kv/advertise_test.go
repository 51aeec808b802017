package main

import (
	"net"
	"testing"
)

// With only a port in -advertise, a daemon advertises the host of -bind.
func TestAdvertisePort(t *testing.T) {
	t.Parallel()
	at := newRelay(t).backend // a free address; nothing goes through the relay
	_, port, _ := net.SplitHostPort(at)
	a := startDaemon(t, "a", "-bind", at, "-advertise", ":"+port)
	if a.gossip != at {
		t.Errorf("bound to %s, advertises %s", at, a.gossip)
	}
	waitForMembers(t, []*process{a, startDaemon(t, "b", "-join", at)})
}
