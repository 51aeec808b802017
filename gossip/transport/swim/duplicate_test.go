//go:build long || race

package swim_test

import (
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// wantRefused checks that a duplicate does not start, and that the original keeps its name.
func wantRefused(t *testing.T, duplicate swim.Config, original, peer *testNode) {
	t.Helper()
	tr, err := swim.Start(t.Context(), duplicate)
	if err == nil {
		defer kill(tr)
	}
	if !errors.Is(err, swim.ErrNameTaken) {
		t.Errorf("Start of the duplicate: %v, want %v", err, swim.ErrNameTaken)
	}

	time.Sleep(90 * time.Second) // virtual time, in which a superseded process would stop
	if original.Err() != nil || !listsAt(peer, duplicate.Name, original.Addr()) {
		t.Errorf("the original has the error %v, and its peer lists %v", original.Err(), first(peer.Members()))
	}
}

// A process that receives no UDP cannot hear the original's reply, and must not take it for dead.
// It still replaces one that is dead.
func TestDuplicateWithoutIncomingUDP(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]func(*swim.Config){"plain": func(*swim.Config) {}, "key": withSharedKey, "TLS": withCertificate} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) {
				firewalled := nw.NewAddr().String()
				config := func(name string, join ...string) swim.Config {
					cfg := nw.defaults(name, join...)
					cfg.Cut = func(_, to string, ch transport.Channel) bool { return to == firewalled && ch == transport.Datagram }
					secure(&cfg)
					return cfg
				}
				a := start(t, config("a"))
				x := start(t, config("x", a.Addr()))
				await(t, a, "x", transport.Alive)

				second := config("x", a.Addr())
				second.Bind = firewalled
				wantRefused(t, second, x, a)

				kill(x)
				start(t, second)
				time.Sleep(time.Second) // virtual time
				if !listsAt(a, "x", firewalled) {
					t.Errorf("a lists %v, want the replacement at %s", first(a.Members()), firewalled)
				}
			})
		})
	}
}

// During a move to certificates, the original still has a key that the duplicate lacks.
func TestDuplicateWithoutTheKey(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		config := func(name string, join ...string) swim.Config {
			cfg := nw.defaults(name, join...)
			withSharedKey(&cfg)
			withCertificate(&cfg)
			return cfg
		}
		a := start(t, config("a"))
		x := start(t, config("x", a.Addr()))
		await(t, a, "x", transport.Alive)

		second := config("x", a.Addr())
		second.Key = nil
		wantRefused(t, second, x, a)
	})
}
