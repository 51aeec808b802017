package gossip_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// This example does what a Serf query does. It asks all members with a tag, and collects each one's
// answer or error until it has enough of them or a deadline passes. Members that are listed as failed,
// as during a partition, are not asked and yield no error.
func Example_askAllMembers() {
	ctx := context.Background()
	network := memnet.New(memnet.Config{})
	start := func(name, role string) *gossip.Node {
		endpoint, err := network.Join(name)
		if err != nil {
			log.Fatal(err)
		}
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Tags: map[string]string{"role": role}, Transport: endpoint})
		if err != nil {
			log.Fatal(err)
		}
		return node
	}
	amy, bob, cat, dan, eve := start("amy", "web"), start("bob", "web"), start("cat", "web"), start("dan", "web"), start("eve", "db")
	for _, node := range []*gossip.Node{amy, bob, cat, dan, eve} {
		defer node.Close()
	}

	// Amy and bob answer, cat is stuck, and dan does not have the service.
	stuck := make(chan string)
	defer close(stuck)
	err := errors.Join(
		serveAnswers(amy, "status", func(question string) string { return question + " is 0.3" }),
		serveAnswers(bob, "status", func(question string) string { return question + " is 0.7" }),
		serveAnswers(cat, "status", func(string) string { return <-stuck }),
	)
	if err != nil {
		log.Fatal(err)
	}
	tagged := map[string]bool{} // wait until eve knows everyone's tags
	for e := range eve.MemberEvents(ctx) {
		if e.Tags != nil {
			tagged[e.Name] = true
		}
		if len(tagged) == 5 {
			break
		}
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	isWeb := func(m gossip.Member) bool { return m.Tags["role"] == "web" }
	received := 0
	for r := range askAll(ctx, eve, isWeb, "status", "load") {
		if received++; received == 3 {
			cancel() // three replies are enough, so don't wait until the deadline
		}
		switch {
		case r.err == nil:
			fmt.Println(r.member, "says:", r.answer)
		case errors.Is(r.err, gossip.ErrNoService):
			fmt.Println(r.member, "has no such service")
		case errors.Is(r.err, ctx.Err()):
			fmt.Println(r.member, "did not answer in time")
		default:
			fmt.Println(r.member, "failed:", r.err)
		}
	}
	// Unordered output:
	// amy says: load is 0.3
	// bob says: load is 0.7
	// cat did not answer in time
	// dan has no such service
}

// A reply is one member's answer or error.
type reply struct {
	member, answer string
	err            error
}

// askAll asks all live members that match, concurrently. That may include the node itself. It returns
// a channel with one reply from each, which is closed once all have replied or the context has ended.
func askAll(ctx context.Context, node *gossip.Node, match func(gossip.Member) bool, service, question string) <-chan reply {
	members := node.Members()
	replies := make(chan reply, len(members))
	var wg sync.WaitGroup
	for _, m := range members {
		if !m.Live() || !match(m) {
			continue
		}
		wg.Go(func() {
			answer, err := askOne(ctx, node, m.Name, service, question)
			replies <- reply{m.Name, answer, err}
		})
	}
	go func() {
		wg.Wait()
		close(replies)
	}()
	return replies
}

// askOne sends a question to one member, and waits for the answer.
func askOne(ctx context.Context, node *gossip.Node, member, service, question string) (answer string, err error) {
	conn, err := node.Dial(ctx, member, service)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() }) // Dial's context limits only the opening
	defer stop()
	if err = json.NewEncoder(conn).Encode(question); err == nil {
		err = json.NewDecoder(conn).Decode(&answer)
	}
	if err != nil && ctx.Err() != nil {
		return "", ctx.Err()
	}
	return answer, err
}

// serveAnswers answers one question on each call to a service, until the node closes.
func serveAnswers(node *gossip.Node, service string, answer func(question string) string) error {
	listener, err := node.Listen(service)
	if err != nil {
		return err
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				var question string
				if json.NewDecoder(conn).Decode(&question) == nil {
					_ = json.NewEncoder(conn).Encode(answer(question)) // the caller may have given up
				}
			}()
		}
	}()
	return nil
}
