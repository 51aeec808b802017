// Command migrate runs one small program twice: as written for memberlist, in package before, and as
// written for scuttlebutt, in package after. Both runs print the same lines. See
// gossip/docs/memberlist.md.
//
//	go run ./examples/migrate
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/migrate/after"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/migrate/before"
)

// A board is a node of either version.
type board interface {
	Addr() string
	Join(ctx context.Context, addr string) error
	Submit(ctx context.Context, player string, score int) error
	Best(player string) int
	Leave(ctx context.Context) error
}

type startFunc[B board] func(ctx context.Context, name, game string, onMember func(name, game string, live bool)) (B, error)

func main() {
	log.SetFlags(0)
	flag.Usage = func() {
		log.Print("usage: migrate\n\nmigrate runs the same program on memberlist and on scuttlebutt. It has no flags.")
	}
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(context.Background(), os.Stdout); err != nil {
		log.Fatal("migrate: ", err)
	}
}

func run(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	fmt.Fprintln(w, "with memberlist:")
	if err := play(ctx, w, before.Start); err != nil {
		return err
	}
	fmt.Fprintln(w, "with scuttlebutt:")
	return play(ctx, w, after.Start)
}

// play starts two nodes, and prints what node a learns from node b.
func play[B board](ctx context.Context, w io.Writer, start startFunc[B]) (err error) {
	var games sync.Map // the game of each member that a considers live
	a, err := start(ctx, "a", "chess", func(name, game string, live bool) {
		if live {
			games.Store(name, game)
		} else {
			games.Delete(name)
		}
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.Leave(context.Background())) }()
	b, err := start(ctx, "b", "pinball", func(string, string, bool) {})
	if err != nil {
		return err
	}
	leave := sync.OnceValue(func() error { return b.Leave(context.Background()) })
	defer func() { _ = leave() }() // for early returns; the last step reports the error

	for _, step := range []struct {
		do     func() error
		result string
		done   func() bool
	}{
		{
			func() error { return errors.Join(b.Submit(ctx, "amy", 70), a.Submit(ctx, "amy", 40)) },
			"before the join, amy has 40 on a and 70 on b",
			func() bool { return a.Best("amy") == 40 && b.Best("amy") == 70 },
		},
		{
			func() error { return b.Join(ctx, a.Addr()) },
			"b has joined and hosts pinball, and amy has 70 on both nodes",
			func() bool {
				game, _ := games.Load("b")
				return game == "pinball" && a.Best("amy") == 70 && b.Best("amy") == 70
			},
		},
		{
			func() error { return errors.Join(b.Submit(ctx, "ben", 90), a.Submit(ctx, "ben", 20)) },
			"ben scores 90 on b and then 20 on a, and has 90 on both nodes",
			func() bool { return a.Best("ben") == 90 && b.Best("ben") == 90 },
		},
		{
			leave,
			"b has left, and a keeps its scores",
			func() bool {
				_, live := games.Load("b")
				return !live && a.Best("amy") == 70 && a.Best("ben") == 90
			},
		},
	} {
		if err := step.do(); err != nil {
			return err
		}
		if err := waitUntil(ctx, step.done); err != nil {
			return fmt.Errorf("waiting for %q: %w", step.result, err)
		}
		fmt.Fprintln(w, " ", step.result)
	}
	return nil
}

func waitUntil(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}
