package addr

import (
	"context"
	"errors"
	"net"
	"testing"
)

// echoServer is a connection to a name server that returns each query as a reply with a code.
type echoServer struct {
	*net.UDPConn // is never opened, and only supplies the other methods
	code         byte
	headerAt     int
	reply        []byte
}

func (s *echoServer) Write(query []byte) (int, error) {
	s.reply = append(s.reply, query...)
	s.reply[s.headerAt+2] = 0x84 // an authoritative response
	s.reply[s.headerAt+3] = s.code
	return len(query), nil
}

func (s *echoServer) Read(b []byte) (int, error) {
	n := copy(b, s.reply)
	s.reply = s.reply[n:]
	return n, nil
}

// Only a temporary error keeps the resolver from going on to the next search domain, whose answer
// would hide the failure.
func TestStrictResolverStopsAtFailure(t *testing.T) {
	const serverFailure, notImplemented, refused = 2, 4, 5
	for code, wantNotFound := range map[byte]bool{
		codeSuccess: true, codeNoName: true, serverFailure: false, notImplemented: false, refused: false,
	} {
		for _, isStream := range []bool{false, true} {
			base := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
				server := &echoServer{UDPConn: new(net.UDPConn), code: code}
				if isStream {
					server.headerAt = lengthPrefix
					return struct{ net.Conn }{server}, nil
				}
				return server, nil
			}}

			_, err := strictResolver(base).LookupNetIP(t.Context(), "ip", "seed.test.")
			dns, ok := errors.AsType[*net.DNSError](err)
			if !ok || dns.IsNotFound != wantNotFound || dns.IsTemporary == wantNotFound {
				t.Errorf("code %d, stream %t: got %#v, want not found: %t, and otherwise a temporary error", code, isStream, err, wantNotFound)
			}
		}
	}
}
