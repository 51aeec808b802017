package main

import (
	"fmt"
	"net"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A daemon that says that it is ready answers for all keys that there are.
func TestReady(t *testing.T) {
	t.Parallel()
	a := launch(t, "a")
	a.must("GET", "/readyz", nil) // there is nobody to wait for
	want := load(t, []*proc{a}, "", sized(200, 5000))
	b := launch(t, "b", "-join", a.gossip)
	gossiptest.Eventually(t, "ready", func() error {
		code, body, err := b.do("GET", "/readyz", nil)
		if err != nil || code != 200 && code != 503 {
			t.Fatalf("GET /readyz = %d %s", code, reason(err, body))
		}
		if code == 503 {
			return fmt.Errorf("%s", body)
		}
		return nil
	})
	if err := b.hasAll("", want); err != nil {
		t.Error(err)
	}
}

// A daemon that has found nobody yet is alive, but not ready.
func TestNotReady(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // answers nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	p := launch(t, "p", "-join", silent.Addr().String())
	p.must("GET", "/healthz", nil)
	wantError(t, "GET", "http://"+p.http+"/readyz", nil, 503)
}
