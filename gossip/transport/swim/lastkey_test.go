//go:build long || race

package swim_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// A node drops its last key after it has decided to use it for a peer without a certificate.
func TestLastKeyIsRemovedDuringExchange(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("keyed")
		withSharedKey(&cfg)
		keyed := start(t, cfg)

		var both *testNode
		dials := 0
		cfg = nw.config("both")
		withSharedKey(&cfg)
		withCertificate(&cfg)
		testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			dials++
			if dials == 2 { // the peer has hung up on TLS
				if err := both.SetKeys(nil); err != nil {
					t.Error(err)
				}
			}
			return nw.Dial(ctx, addr)
		}
		both = start(t, cfg)

		err := both.parts.PushPull(keyed.Addr())
		if err == nil || dials != 2 {
			t.Errorf("the exchange returned %v after %d dials, want an error after 2", err, dials)
		}
		if packet := both.parts.Envelope.Seal([]byte("secret")); packet != nil {
			t.Errorf("Seal without keys = %q, want nil", packet)
		}
	})
}

// A node with a certificate warns whenever its keys admit unencrypted peers.
func TestPlainKeyBesideCertificateIsLogged(t *testing.T) {
	t.Parallel()
	key := []byte("0123456789abcdef")
	for _, tt := range []struct {
		certified bool
		keys      [][]byte
		want      int
	}{
		{true, nil, 0},
		{true, [][]byte{key}, 0},
		{true, [][]byte{nil}, 1},
		{true, [][]byte{key, {}}, 1},
		{false, [][]byte{key, nil}, 0},
	} {
		virtual(t, func(t *testing.T, nw network) {
			var logs syncBuffer
			cfg := nw.attach(swim.Config{Name: "a", Bind: "127.0.0.1:0", Keys: tt.keys, Logger: logs.logger()})
			if tt.certified {
				withCertificate(&cfg)
			}
			check := func(call string, want int) {
				t.Helper()
				synctest.Wait()
				if got := len(logs.lines("anyone can join")); got != want {
					t.Errorf("%+v: %d warnings after %s, want %d", tt, got, call, want)
				}
			}

			a := start(t, cfg)
			check("Start", tt.want)

			if err := a.SetKeys(tt.keys); err != nil {
				t.Fatal(err)
			}
			check("SetKeys", 2*tt.want)
		})
	}
}
