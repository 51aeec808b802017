package gossip_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A node that is cut off keeps renewing a session after the logout. The longer partition outlasts
// the revocation.
func TestSessionExampleKeepsLogouts(t *testing.T) {
	for _, apart := range []time.Duration{time.Second, sessionMaxAge + sessionIdle} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			cluster := gossiptest.Start(t, "a", "b")
			var a, b, restarted sessionStore
			check := func(errs ...error) {
				t.Helper()
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			}
			check(a.attach(cluster.Node("a")), b.attach(cluster.Node("b")))
			token, err := a.logIn(ctx, "amy")
			check(err)
			cluster.Agree()

			cluster.Partition([]string{"a"}, []string{"b"})
			check(a.logOut(ctx, token))
			for i := range 10 {
				time.Sleep(apart / 10)
				if _, err := b.visit(ctx, token); i < 5 {
					check(err) // the session is not too old yet
				}
			}
			cluster.Heal()
			cluster.Agree()
			check(cluster.Node("a").Close(), restarted.attach(cluster.Join("a")))
			cluster.Agree()
			for name, s := range map[string]*sessionStore{"a": &restarted, "b": &b} {
				if user, err := s.visit(ctx, token); !errors.Is(err, errNoSession) {
					t.Errorf("after %v apart, a visit on %s = %q, %v; want %v", apart, name, user, err, errNoSession)
				}
			}
		})
	}
}
