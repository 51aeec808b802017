package swim

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// message returns a message of memberlist's.
func message(kind byte, parts ...map[string]any) []byte {
	b := []byte{kind}
	for _, p := range parts {
		part, err := msgpack.Marshal(p)
		if err != nil {
			panic(err)
		}
		b = append(b, part...)
	}
	return b
}

// samples are messages as nodes send them.
func samples() [][]byte {
	vsn, addr := []byte{1, 5, 2, 0, 0, 0}, []byte{127, 0, 0, 1}
	alive := map[string]any{"Incarnation": 1, "Node": "b", "Addr": addr, "Port": 1, "Meta": make([]byte, 16), "Vsn": vsn}
	member := map[string]any{"Name": "b", "Addr": addr, "Port": 1, "Meta": make([]byte, 16), "Incarnation": 1, "State": 0, "Vsn": vsn}
	ping := message(typePing, map[string]any{"SeqNo": 1, "Node": "a"})
	return [][]byte{
		ping,
		message(typeIndirectPing, map[string]any{"SeqNo": 1, "Target": addr, "Port": 1, "Node": "b", "Nack": true}),
		message(typeAck, map[string]any{"SeqNo": 1, "Payload": nil}),
		message(typeNack, map[string]any{"SeqNo": 1}),
		message(typeSuspect, map[string]any{"Incarnation": 1, "Node": "b", "From": "c"}),
		message(typeDead, map[string]any{"Incarnation": 1, "Node": "b", "From": "c"}),
		message(typeAlive, alive),
		append([]byte{typeUser}, "datagram d"...),
		append([]byte{typeCompound, 2, 0, byte(len(ping)), 0, 2}, append(bytes.Clone(ping), typeUser, datagramTag)...),
		message(typePushPull, map[string]any{"Nodes": 1, "UserStateLen": 0, "Join": true}, member),
		message(typeError, map[string]any{"Error": "no"}),
	}
}

// fuzzed starts a node without a key, and without a network that leads anywhere.
func fuzzed(f *testing.F) *Transport {
	t, err := Start(context.Background(), Config{
		Name: "a", Bind: "127.0.0.1:0", ProbeInterval: time.Hour, MaxMembers: 10,
		Cut: func(string, string, transport.Channel) bool { return true },
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = t.Close(doneContext()) })
	for _, m := range samples() {
		f.Add(m)
	}
	return t
}

// Whatever comes in a packet without a key ends neither the node nor its work.
func FuzzPacket(f *testing.F) {
	t := fuzzed(f)
	f.Fuzz(func(_ *testing.T, b []byte) {
		if checkPacket(b, t.socks.maxDatagram) == nil {
			t.socks.packets <- &memberlist.Packet{Buf: b, From: net.UDPAddrFromAddrPort(t.socks.addr), Timestamp: time.Now()}
		}
	})
}

// The same for what comes over a connection, to this node or as an answer to it.
func FuzzConnection(f *testing.F) {
	t := fuzzed(f)
	f.Fuzz(func(ft *testing.T, b []byte) {
		for _, dialed := range []bool{false, true} {
			near, far := net.Pipe()
			go func() {
				if !dialed {
					_, _ = far.Write(t.socks.envelope.label)
				}
				_, _ = far.Write(b)
				_, _ = io.Copy(io.Discard, far)
			}()
			_ = near.SetDeadline(time.Now().Add(10 * time.Millisecond)) // what is cut off
			x := &exchange{conn: &conn{Conn: near, s: t.socks}, dialed: dialed}
			msg, err := x.readMessage(&intake{c: x.conn, from: x.conn})
			if err == nil && len(msg) > len(b) {
				ft.Errorf("%d bytes were made of %d", len(msg), len(b))
			}
			if x.msg, x.received = msg, true; err == nil && !dialed {
				t.socks.streams <- x // memberlist closes it
				continue
			}
			_ = near.Close()
			_ = far.Close()
		}
	})
}
