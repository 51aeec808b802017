package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// readStatus reads a complete response and returns its status.
func readStatus(t *testing.T, r *bufio.Reader) int {
	t.Helper()
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode
}

// A client that sends its whole request before it reads sees the status of any refusal.
func TestRefusalsReachSendingClients(t *testing.T) {
	t.Parallel()
	access := filepath.Join(t.TempDir(), "access")
	if err := os.WriteFile(access, []byte("write token w\nread token r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	addr, _ := serveDaemon(t, "-access", access)
	body := make([]byte, 12<<20) // more than socket buffers hold
	for _, tt := range []struct {
		request, token, header string
		chunked                bool
		want                   int
	}{
		{"PUT /v1/kv/k", "w", "", false, 413},
		{"PUT /v1/kv/k", "w", "", true, 413},
		{"PUT /v1/kv/k", "w", "Expect: 100-continue\r\n", false, 413},
		{"PUT /v1/kv/k", "w", "Connection: close\r\n", false, 413},
		{"PUT /v1/kv/k?ttl=soon", "w", "", true, 400},
		{"PUT /v1/kv/k", "none", "", false, 401},
		{"PUT /v1/kv/k", "r", "", false, 403},
		{"PUT /v1/kv/k", "w", "Sec-Fetch-Site: cross-site\r\n", false, 403},
		{"PUT /absent", "w", "", false, 404},
		{"POST /v1/kv/k", "w", "", false, 405},
	} {
		t.Run(fmt.Sprint(tt.want), func(t *testing.T) {
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			framing, end := fmt.Sprintf("Content-Length: %d\r\n\r\n", len(body)), ""
			if tt.chunked {
				framing, end = fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n", len(body)), "\r\n0\r\n\r\n"
			}
			head := fmt.Sprintf("%s HTTP/1.1\r\nHost: kv\r\nAuthorization: Bearer %s\r\n%s%s", tt.request, tt.token, tt.header, framing)
			request := net.Buffers{[]byte(head), body, []byte(end)}
			if _, err := request.WriteTo(conn); err != nil {
				t.Fatalf("%+v: %v", tt, err)
			}
			if got := readStatus(t, bufio.NewReader(conn)); got != tt.want {
				t.Errorf("%+v: status %d", tt, got)
			}
		})
	}
}

// pipeListener is a listener whose connections are sent to it.
type pipeListener struct {
	conns chan net.Conn
	once  sync.Once
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.conns) })
	return nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestDrainIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := http.Server{Handler: drainBodies(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			writeUnavailable(w, busyRetry, "busy")
		}))}
		l := &pipeListener{conns: make(chan net.Conn)}
		go server.Serve(l)
		defer server.Close()
		dial := func() (net.Conn, *bufio.Reader) {
			client, conn := net.Pipe()
			l.conns <- conn
			return client, bufio.NewReader(client)
		}
		const head = "PUT / HTTP/1.1\r\nHost: kv\r\nContent-Length: %d\r\n\r\n%s"

		conn, r := dial()
		for range 2 { // a small body leaves the connection usable
			fmt.Fprintf(conn, head, 5, "small")
			if got := readStatus(t, r); got != 503 {
				t.Errorf("small body: status %d, want 503", got)
			}
		}

		begin := time.Now()
		fmt.Fprintf(conn, head, int64(1<<40), "")
		if got := readStatus(t, r); got != 503 || time.Since(begin) > 0 {
			t.Errorf("slow body: status %d after %v, want 503 at once", got, time.Since(begin))
		}
		for err := error(nil); err == nil && time.Since(begin) < time.Hour; time.Sleep(time.Second) {
			_, err = conn.Write([]byte("x"))
		}
		if took := time.Since(begin); took < maxDrainTime || took > 2*maxDrainTime {
			t.Errorf("slow body: the connection closed after %v, want about %v", took, maxDrainTime)
		}

		conn, r = dial()
		fmt.Fprintf(conn, head, int64(1<<40), "")
		readStatus(t, r)
		sent, chunk := 0, make([]byte, 1<<20)
		for ; sent < 2*maxDrainBytes; sent += len(chunk) {
			if _, err := conn.Write(chunk); err != nil {
				break
			}
		}
		if sent != maxDrainBytes {
			t.Errorf("endless body: the server read %d bytes, want %d", sent, maxDrainBytes)
		}
	})
}
