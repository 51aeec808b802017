package memnet_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Tap sees every accepted message, including lost ones, and Inject delivers across a partition.
func TestTapAndInject(t *testing.T) {
	n := memnet.New(memnet.Config{Faults: memnet.Faults{Loss: 1}})
	nodes := join(t, n, "a", "b")
	a, b := nodes[0], nodes[1]
	var tapped []string
	n.Tap(func(from, to string, ch transport.Channel, msg []byte) {
		tapped = append(tapped, fmt.Sprintf("%s>%s %v %s", from, to, ch, msg))
	})
	_ = a.Send("b", transport.Datagram, []byte("x"))
	_ = b.Send("a", transport.Stream, []byte("y"))
	_ = a.Send("nobody", transport.Datagram, []byte("z"))
	n.Tap(nil)
	_ = a.Send("b", transport.Datagram, []byte("later"))
	if want := []string{"a>b datagram x", "b>a stream y"}; !slices.Equal(tapped, want) {
		t.Errorf("tapped %q, want %q", tapped, want)
	}

	n.Partition([]string{"a"}, []string{"b"})
	msg := []byte("1")
	n.Inject("b", transport.Datagram, msg)
	msg[0] = '2'
	n.Inject("nobody", transport.Datagram, msg)
	if got := drain(b); string(got) != "1" {
		t.Errorf("b received %q, want the 1 that was injected", got)
	}
	if list, _ := b.Members(); len(list) != 2 {
		t.Errorf("members %v, want a and b alone", list)
	}
	if c := n.Counters(); c.Delivered != 2 || c.Cut != 1 || c.Sent != 3 {
		t.Errorf("counters %+v, want y and 1 delivered, 1 cut, 3 sent", c)
	}
}
