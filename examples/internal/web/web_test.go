package web

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOtherSites(t *testing.T) {
	server := NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, tt := range []struct {
		method string
		header http.Header
		want   int
	}{
		{"POST", nil, 200},
		{"POST", http.Header{"Sec-Fetch-Site": {"same-origin"}}, 200},
		{"GET", http.Header{"Sec-Fetch-Site": {"cross-site"}}, 200},
		{"POST", http.Header{"Sec-Fetch-Site": {"cross-site"}}, 403},
		{"DELETE", http.Header{"Origin": {"https://example.org"}}, 403},
	} {
		r := httptest.NewRequest(tt.method, "http://localhost/", nil)
		r.Header = tt.header
		w := httptest.NewRecorder()
		server.Handler.ServeHTTP(w, r)
		if w.Code != tt.want {
			t.Errorf("%s with %v = %d, want %d", tt.method, tt.header, w.Code, tt.want)
		}
	}
}

func TestServerChecksHost(t *testing.T) {
	server := NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), "app.example")
	for url, want := range map[string]int{"http://app.example/": 200, "http://other.example/": 403} {
		w := httptest.NewRecorder()
		server.Handler.ServeHTTP(w, httptest.NewRequest("GET", url, nil))
		if w.Code != want {
			t.Errorf("GET %s = %d, want %d", url, w.Code, want)
		}
	}
}

// oneConn is a listener that accepts a single connection.
type oneConn struct{ conn net.Conn }

func (l *oneConn) Accept() (net.Conn, error) {
	conn := l.conn
	if conn == nil {
		return nil, net.ErrClosed
	}
	l.conn = nil
	return conn, nil
}

func (*oneConn) Close() error   { return nil }
func (*oneConn) Addr() net.Addr { return &net.TCPAddr{} }

func TestStalledClientIsDisconnected(t *testing.T) {
	for _, tt := range []struct {
		name, request string
		reads         bool
	}{
		{"header", "GET / HTTP/1.1\r\n", true},
		{"body", "PUT / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n", true},
		{"response", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", false},
		{"idle", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, conn := net.Pipe()
				defer client.Close()
				server := NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, Body(w, r)) }))
				go server.Serve(&oneConn{conn})
				io.WriteString(client, tt.request)
				if tt.reads {
					go io.Copy(io.Discard, client)
				}

				time.Sleep(3 * time.Minute)
				if _, err := io.WriteString(client, "x"); !errors.Is(err, io.ErrClosedPipe) {
					t.Errorf("a write after 3 minutes = %v, want a closed connection", err)
				}
			})
		})
	}
}

func TestLongRequestSucceeds(t *testing.T) {
	echo := func(w http.ResponseWriter, r *http.Request) { io.Copy(w, Body(w, r)) }
	wait := func(w http.ResponseWriter, r *http.Request) {
		echo(w, r)
		time.Sleep(time.Hour)
		if err := r.Context().Err(); err != nil {
			io.WriteString(w, err.Error())
		}
	}
	for _, tt := range []struct {
		name    string
		handler http.HandlerFunc
		pause   time.Duration
	}{
		{"slow upload", echo, 20 * time.Second},
		{"long wait", Untimed(wait), 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, conn := net.Pipe()
				defer client.Close()
				go NewServer(tt.handler).Serve(&oneConn{conn})

				io.WriteString(client, "PUT / HTTP/1.0\r\nContent-Length: 9\r\n\r\n")
				for range 9 {
					time.Sleep(tt.pause)
					io.WriteString(client, "x")
				}
				if got, err := io.ReadAll(client); !strings.HasSuffix(string(got), "xxxxxxxxx") {
					t.Errorf("response = %q, %v; want the whole body", got, err)
				}
			})
		})
	}
}
