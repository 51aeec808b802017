package bridge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall/js"
)

// normalClosure is the only standard status code that a browser lets a page send.
const normalClosure = 1000

// socketEvents lists the events that a socket handles. It omits "error", which has no details, and
// is always followed by "close".
var socketEvents = []string{"open", "message", "close"}

// A socket is a byte stream over the browser's WebSocket.
type socket struct {
	ws       js.Value
	listener js.Func

	// The page is frozen while the listener waits for mu, so never hold it while awaiting an event.
	mu       sync.Mutex
	changed  *sync.Cond
	opened   bool
	received bytes.Buffer
	err      error // why the socket ended, or nil
}

// Dial opens a WebSocket, and returns its binary messages as a stream. The context limits only the
// wait for the connection.
func Dial(ctx context.Context, url string) (io.ReadWriteCloser, error) {
	ws, err := newWebSocket(url)
	if err != nil {
		return nil, err
	}
	ws.Set("binaryType", "arraybuffer")

	s := &socket{ws: ws}
	s.changed = sync.NewCond(&s.mu)
	s.listener = js.FuncOf(func(_ js.Value, args []js.Value) any {
		s.handle(args[0])
		return nil
	})
	for _, event := range socketEvents {
		ws.Call("addEventListener", event, s.listener)
	}

	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	err = s.awaitOpen()
	if !stop() {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// newWebSocket calls the constructor, which throws an exception for an invalid or forbidden URL.
func newWebSocket(url string) (ws js.Value, err error) {
	defer func() {
		if thrown := recover(); thrown != nil {
			err = fmt.Errorf("creating a WebSocket: %v", thrown)
		}
	}()
	return js.Global().Get("WebSocket").New(url), nil
}

func (s *socket) awaitOpen() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.opened {
		if s.err != nil {
			return s.err
		}
		s.changed.Wait()
	}
	return nil
}

func (s *socket) handle(event js.Value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch event.Get("type").String() {
	case "open":
		s.opened = true
	case "message":
		s.receive(event.Get("data"))
	case "close":
		s.end(closeError(event.Get("code").Int()))
	}
	s.changed.Broadcast()
}

func closeError(code int) error {
	if code == normalClosure {
		return io.EOF
	}
	return fmt.Errorf("the WebSocket closed with status %d", code)
}

// receive buffers a message. The caller holds mu.
func (s *socket) receive(data js.Value) {
	if data.Type() == js.TypeString {
		s.end(errors.New("the WebSocket received text instead of binary data"))
		return
	}

	array := js.Global().Get("Uint8Array").New(data)
	message := make([]byte, array.Length())
	js.CopyBytesToGo(message, array)
	s.received.Write(message)
}

// Read returns all received data before it reports the end of the socket.
func (s *socket) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.received.Len() == 0 {
		if s.err != nil {
			return 0, s.err
		}
		s.changed.Wait()
	}
	return s.received.Read(p)
}

// Write adds a message to the browser's send buffer.
func (s *socket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return 0, net.ErrClosed
	}

	array := js.Global().Get("Uint8Array").New(len(p))
	js.CopyBytesToJS(array, p)
	s.ws.Call("send", array)
	return len(p), nil
}

// Close returns at once. The browser sends the buffered messages, and then closes the connection.
func (s *socket) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end(net.ErrClosed)
	return nil
}

// end closes the socket for the given reason, unless it has ended. The caller holds mu.
func (s *socket) end(reason error) {
	if s.err != nil {
		return
	}
	s.err = reason
	s.changed.Broadcast()

	// Remove the listener first. Closing causes events, which must not call a released function.
	for _, event := range socketEvents {
		s.ws.Call("removeEventListener", event, s.listener)
	}
	s.listener.Release()
	s.ws.Call("close", normalClosure)
}
