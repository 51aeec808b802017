//go:build long || race

// CI runs these tests only with the race detector.

package swim

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
)

// The message types of memberlist.
const (
	typePing, typeIndirectPing, typeAck, typeSuspect, typeAlive, typeDead = 0, 1, 2, 3, 4, 5
	typePushPull, typeCompound, typeUser, typeNack, typeError             = 6, 7, 8, 11, 13
)

// encodeMessage encodes a memberlist message.
func encodeMessage(typ byte, parts ...map[string]any) []byte {
	b := []byte{typ}
	for _, p := range parts {
		part, err := msgpack.Marshal(p)
		if err != nil {
			panic(err)
		}
		b = append(b, part...)
	}
	return b
}

// samples returns one valid message of each type.
func samples() [][]byte {
	vsn, addr := []byte{1, 5, 2, 0, 0, 0}, []byte{127, 0, 0, 1}
	alive := map[string]any{"Incarnation": 1, "Node": "b", "Addr": addr, "Port": 1, "Meta": make([]byte, 16), "Vsn": vsn}
	member := map[string]any{"Name": "b", "Addr": addr, "Port": 1, "Meta": make([]byte, 16), "Incarnation": 1, "State": 0, "Vsn": vsn}
	ping := encodeMessage(typePing, map[string]any{"SeqNo": 1, "Node": "a"})
	return [][]byte{
		ping,
		encodeMessage(typeIndirectPing, map[string]any{"SeqNo": 1, "Target": addr, "Port": 1, "Node": "b", "Nack": true}),
		encodeMessage(typeAck, map[string]any{"SeqNo": 1, "Payload": nil}),
		encodeMessage(typeNack, map[string]any{"SeqNo": 1}),
		encodeMessage(typeSuspect, map[string]any{"Incarnation": 1, "Node": "b", "From": "c"}),
		encodeMessage(typeDead, map[string]any{"Incarnation": 1, "Node": "b", "From": "c"}),
		encodeMessage(typeAlive, alive),
		append([]byte{typeUser}, "datagram d"...),
		append([]byte{typeCompound, 2, 0, byte(len(ping)), 0, 2}, append(bytes.Clone(ping), typeUser, datagramTag)...),
		encodeMessage(typePushPull, map[string]any{"Nodes": 1, "UserStateLen": 0, "Join": true}, member),
		encodeMessage(typeError, map[string]any{"Error": "no"}),
	}
}

// startFuzzTarget starts a node that has no key and whose outgoing traffic is blocked.
func startFuzzTarget(f *testing.F) *Transport {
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

// FuzzPacket checks that no packet crashes or blocks a node without a key.
func FuzzPacket(f *testing.F) {
	t := startFuzzTarget(f)
	f.Fuzz(func(_ *testing.T, b []byte) {
		t.socks.admit(bytes.Clone(b), t.socks.addr)
	})
}

// FuzzConnection checks the same for incoming connections, and for replies on outgoing ones.
func FuzzConnection(f *testing.F) {
	t := startFuzzTarget(f)
	f.Fuzz(func(ft *testing.T, b []byte) {
		for _, dialed := range []bool{false, true} {
			near, far := net.Pipe()
			go func() {
				if !dialed {
					_, _ = far.Write([]byte("\xf4\x0bscuttlebutt"))
				}
				_, _ = far.Write(b)
				_, _ = io.Copy(io.Discard, far)
			}()
			_ = near.SetDeadline(time.Now().Add(10 * time.Millisecond)) // ends the wait for a truncated message
			x := &exchange{s: t.socks, conn: &conn{Conn: near, table: &t.socks.conns}, dialed: dialed}
			err := x.receive()
			if added := len((&mlwire.List{}).Encode()) + t.cfg.MaxMembers*2048; err == nil && len(x.msg) > len(b)+added { // a header, and departures of members
				ft.Errorf("read a message of %d bytes from %d bytes of input", len(x.msg), len(b))
			}
			if err == nil && !dialed {
				t.socks.streams <- x // memberlist closes it
				continue
			}
			_ = near.Close()
			_ = far.Close()
		}
	})
}
