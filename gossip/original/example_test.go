package original_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// start starts a node and attaches document to it. A real program would use its existing node.
func start(document model.Handle) *gossip.Node {
	node, err := gossip.Start(context.Background(), gossip.Config{Name: "amy", Bind: "127.0.0.1:0"})
	if err == nil {
		err = node.Attach("document", document)
	}
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// This example loads a dump that a JavaScript program wrote with createReadStream, then overwrites
// one of its keys.
func ExampleMap() {
	var board original.Map[string]
	defer start(&board).Close()

	dump := `{"id":"ben","clock":{"ben":1795359957870.001}}
[["greeting","hello"],1795359957870,"ben"]
[["colour","blue"],1795359957870.001,"ben"]
"SYNC"
`
	file := struct {
		io.Reader
		io.Writer
	}{strings.NewReader(dump), io.Discard}
	ctx := context.Background()
	if err := board.Sync(ctx, file, original.SyncConfig{ReadOnly: true}); err != nil {
		log.Fatal(err)
	}
	if err := board.Set(ctx, "colour", "green"); err != nil {
		log.Fatal(err)
	}
	for key, value := range board.All() {
		fmt.Println(key, value)
	}
	// Output:
	// colour green
	// greeting hello
}

// This example sets the columns of a row in two writes. The second write leaves the text column
// unchanged.
func ExampleDoc() {
	var tasks original.Doc
	defer start(&tasks).Close()

	ctx := context.Background()
	for _, columns := range []original.Row{{"text": "water the plants", "done": false}, {"done": true}} {
		if err := tasks.Set(ctx, "task-1", columns); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(tasks.Get("task-1"))
	// Output: map[done:true text:water the plants] true
}

// This example emits an event and reads it back.
func ExampleEvents() {
	var chat original.Events
	defer start(&chat).Close()

	if err := chat.Emit(context.Background(), "message", "amy", "good morning"); err != nil {
		log.Fatal(err)
	}
	for event := range chat.All() {
		fmt.Println(event.Name, event.Args)
	}
	// Output: message [amy good morning]
}
