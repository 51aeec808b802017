package streamsync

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

// framed returns a stream of frames. The arguments alternate between a kind and its content.
func framed(parts ...any) string {
	w := frameWriter{buf: []byte(preface)}
	for i := 0; i < len(parts); i += 2 {
		w.add(parts[i].(frameKind), func(b []byte) []byte { return append(b, parts[i+1].(string)...) })
	}
	return string(w.buf)
}

// Nothing is written after the end frame, because the stream may go on to carry something else.
func TestNothingIsWrittenAfterTheEnd(t *testing.T) {
	var stream bytes.Buffer
	s := NewRouter(Config{}).newSession(&stream, Options{})
	for _, f := range []frame{{kind: syncedFrame}, {kind: endFrame}, {kind: messageFrame, content: []byte("late")}} {
		if err := s.queue.push(f); err != nil {
			t.Fatal(err)
		}
	}
	s.write()
	if got, want := stream.String(), framed(syncedFrame, "", endFrame, ""); got != want {
		t.Errorf("wrote %q, want %q", got, want)
	}
	<-s.queue.written
}

// The queue is bounded, but accepts a single message of any size.
func TestQueueIsBounded(t *testing.T) {
	q := newFrameQueue(nil)
	large := frame{kind: messageFrame, content: make([]byte, maxQueued+1)}
	if err := q.push(large); err != nil {
		t.Errorf("push of one large message = %v, want nil", err)
	}
	if err := q.push(frame{kind: messageFrame, content: []byte("m")}); !errors.Is(err, transport.ErrQueueFull) {
		t.Errorf("push of a second message = %v, want ErrQueueFull", err)
	}
	if err := q.push(frame{kind: endFrame}); err != nil {
		t.Errorf("push of the end frame = %v, want nil", err)
	}
}

// A change to any byte of a stream is detected.
func FuzzSyncFrames(f *testing.F) {
	whole := []byte(framed(headerFrame, "{}", messageFrame, "one", messageFrame, "two", endFrame, ""))
	f.Add(5, byte(1))
	f.Add(len(preface), byte(1))
	f.Add(len(whole)-1, byte(128))
	f.Fuzz(func(t *testing.T, at int, change byte) {
		if at < 0 || at >= len(whole) || change == 0 {
			return
		}
		b := bytes.Clone(whole)
		b[at] ^= change
		r := frameReader{in: countingReader{Reader: bytes.NewReader(b)}}
		err := r.readPreface()
		for err == nil {
			var kind frameKind
			if kind, _, err = r.next(nil, maxFrame); err == nil && kind == endFrame {
				t.Fatalf("byte %d changed by %d: the stream was accepted", at, change)
			}
		}
		if !errors.Is(err, ErrStream) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("byte %d changed by %d: got %v, want ErrStream or ErrUnexpectedEOF", at, change, err)
		}
	})
}

// A corrupt length does not make the reader allocate much more than the stream supplies.
func TestFrameLength(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, func(t *testing.T) {
		content := strings.Repeat("0123456", 600_000)
		b := []byte(framed(messageFrame, content))[len(preface):]
		next := func(buf []byte) ([]byte, error) {
			r := frameReader{in: countingReader{Reader: bytes.NewReader(b)}}
			_, got, err := r.next(buf, maxFrame)
			return got, err
		}
		for _, size := range []int{0, 10, 2 * chunkSize, maxFrame} {
			if got, err := next(make([]byte, size)); err != nil || string(got) != content {
				t.Errorf("with a buffer of %d bytes: got %d bytes and %v, want the content", size, len(got), err)
			}
		}
		binary.BigEndian.PutUint32(b[1:], maxFrame)
		var err error
		used := testutil.Allocated(func() { _, err = next(nil) })
		if limit := uint64(len(b) + 2*chunkSize); !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(err.Error(), "length is corrupt") || used > limit {
			t.Errorf("got %v after allocating %d bytes, want an error about the length and at most %d", err, used, limit)
		}
	})
}
