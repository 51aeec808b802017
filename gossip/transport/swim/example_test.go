package swim_test

import (
	"context"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// This example starts two transports on the loopback interface and sends a message between them.
func ExampleStart() {
	ctx := context.Background()
	a, err := swim.Start(ctx, swim.Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		panic(err)
	}
	b, err := swim.Start(ctx, swim.Config{Name: "b", Bind: "127.0.0.1:0", Join: []string{a.Addr()}})
	if err != nil {
		panic(err)
	}
	_ = b.Send("a", transport.Stream, []byte("hello"))
	p := <-a.Receive()
	fmt.Println(p.Channel, string(p.Bytes))
	_ = b.Close(ctx)
	_ = a.Close(ctx)
	// Output: stream hello
}
