package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Nothing is written after the last frame: nobody reads it, and the stream may go on with something else.
func TestSyncWritesNothingAfterTheEnd(t *testing.T) {
	var stream bytes.Buffer
	m := newMeeting(&Node{}, &stream, SyncConfig{})
	for _, p := range []parcel{{kind: syncedFrame}, {kind: endFrame}, {kind: messageFrame, content: []byte("late")}} {
		if err := m.queue.push(p); err != nil {
			t.Fatal(err)
		}
	}
	m.write()
	if got, want := stream.String(), framed(syncedFrame, "", endFrame, ""); got != want {
		t.Errorf("wrote %q, want %q", got, want)
	}
	<-m.queue.written
}

// What waits for a stream is bounded, but for one message of any size.
func TestSyncQueueIsBounded(t *testing.T) {
	var q parcels
	q.init(nil)
	large := parcel{kind: messageFrame, content: make([]byte, waitingBytes+1)}
	if err := q.push(large); err != nil {
		t.Error("one large message:", err)
	}
	if err := q.push(parcel{kind: messageFrame, content: []byte("m")}); !errors.Is(err, transport.ErrQueueFull) {
		t.Errorf("another one: %v, want ErrQueueFull", err)
	}
	if err := q.push(parcel{kind: endFrame}); err != nil {
		t.Error("the end:", err)
	}
}

// Whatever is changed in a frame, or between frames, is noticed.
func FuzzSyncFrames(f *testing.F) {
	whole := []byte(framed(headerFrame, "{}", messageFrame, "one", messageFrame, "two", endFrame, ""))
	f.Add(5, byte(1))
	f.Add(len(syncPreface), byte(1))
	f.Add(len(whole)-1, byte(128))
	f.Fuzz(func(t *testing.T, at int, change byte) {
		if at < 0 || at >= len(whole) || change == 0 {
			return
		}
		b := bytes.Clone(whole)
		b[at] ^= change
		r := frameReader{in: counted{Reader: bytes.NewReader(b)}}
		err := r.begin()
		for err == nil {
			var kind frameKind
			if kind, _, err = r.next(nil, maxFrame); err == nil && kind == endFrame {
				t.Fatalf("byte %d changed by %d: nobody noticed", at, change)
			}
		}
		if !errors.Is(err, ErrStream) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("byte %d changed by %d: %v", at, change, err)
		}
	})
}

func TestSyncFrameLength(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, func(t *testing.T) {
		content := strings.Repeat("0123456", 600_000)
		b := []byte(framed(messageFrame, content))[len(syncPreface):]
		next := func(buf []byte) ([]byte, error) {
			r := frameReader{in: counted{Reader: bytes.NewReader(b)}}
			_, got, err := r.next(buf, maxFrame)
			return got, err
		}
		for _, size := range []int{0, 10, 2 * trustFrame, maxFrame} {
			if got, err := next(make([]byte, size)); err != nil || string(got) != content {
				t.Errorf("with a buffer of %d bytes: got %d bytes and %v, want the content", size, len(got), err)
			}
		}
		binary.BigEndian.PutUint32(b[1:], maxFrame)
		var err error
		used := testutil.Allocated(func() { _, err = next(nil) })
		if limit := uint64(len(b) + 2*trustFrame); !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(err.Error(), "length is corrupt") || used > limit {
			t.Errorf("got %v after allocating %d bytes, want an error about the length and at most %d", err, used, limit)
		}
	})
}
