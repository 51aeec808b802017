package gossip_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	sessionIdle   = 30 * time.Minute
	sessionMaxAge = 2 * time.Hour
)

var errNoSession = errors.New("log in first")

type webSession struct {
	User string
	Ends time.Time // no visit extends the session beyond this time
}

// A sessionStore keeps logouts apart from sessions. Deleting a session would not end it, because a
// concurrent visit on another node would write it again.
type sessionStore struct {
	active  model.Map[webSession]
	revoked model.Map[bool]
}

func (s *sessionStore) attach(node *gossip.Node) error {
	return errors.Join(node.Attach("sessions", &s.active), node.Attach("revoked", &s.revoked))
}

func (s *sessionStore) logIn(ctx context.Context, user string) (token string, err error) {
	token = rand.Text()
	return token, s.active.SetTTL(ctx, token, webSession{user, time.Now().Add(sessionMaxAge)}, sessionIdle)
}

// visit checks and renews a session.
func (s *sessionStore) visit(ctx context.Context, token string) (user string, err error) {
	session, ok := s.active.Get(token)
	if revoked, _ := s.revoked.Get(token); revoked || !ok || time.Now().After(session.Ends) {
		return "", errNoSession
	}
	return session.User, s.active.SetTTL(ctx, token, session, sessionIdle)
}

// logOut writes a revocation that outlives the session, with a margin for differences between clocks.
func (s *sessionStore) logOut(ctx context.Context, token string) error {
	return s.revoked.SetTTL(ctx, token, true, sessionMaxAge+10*time.Minute)
}

// This example stores sessions that end 30 minutes after the last visit, two hours after the login,
// or at a logout. A node accepts a session until the logout reaches it, and a crash can lose a logout
// that no other node has. Report success to the user only after Confirm.
func Example_sessions() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	a, err := gossip.Start(ctx, gossip.Config{Name: "a", Bind: "127.0.0.1:0"})
	check(err)
	defer a.Close()
	b, err := gossip.Start(ctx, gossip.Config{Name: "b", Bind: "127.0.0.1:0", Join: []string{a.Status().Addr}})
	check(err)
	defer b.Close()
	var here, there sessionStore
	check(errors.Join(here.attach(a), there.attach(b)))

	token, err := here.logIn(ctx, "amy")
	check(err)
	check(b.Await(ctx, a.Token()))
	fmt.Println(there.visit(ctx, token))

	check(here.logOut(ctx, token))
	check(a.Confirm(ctx, 2)) // the number of nodes
	_, err = there.visit(ctx, token)
	fmt.Println(err)
	// Output:
	// amy <nil>
	// log in first
}
