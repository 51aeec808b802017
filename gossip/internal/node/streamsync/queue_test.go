package streamsync

import (
	"runtime"
	"testing"
	"weak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

func TestQueueFreesTakenFrames(t *testing.T) {
	q, m := newFrameQueue(func() {}), new(message.Message)
	taken := weak.Make(m)
	if err := q.push(frame{kind: messageFrame, message: m}); err != nil {
		t.Fatal(err)
	}
	q.take()
	runtime.GC()
	if taken.Value() != nil {
		t.Error("the queue keeps a message that the writer has taken")
	}
	runtime.KeepAlive(q)
}
