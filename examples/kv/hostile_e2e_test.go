package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestForeignDaemonsCannotJoin(t *testing.T) {
	t.Parallel()
	key := []string{"-key", strings.Repeat("0a", 16)}
	a := startDaemon(t, "a", key...)
	b := startDaemon(t, "b", append(key, "-join", a.gossip)...)
	strangers := []*process{
		startDaemon(t, "other-cluster", append(key, "-join", a.gossip, "-cluster", "other")...),
		startDaemon(t, "other-key", "-join", a.gossip, "-key", strings.Repeat("0b", 16)),
		startDaemon(t, "no-key", "-join", a.gossip),
	}
	waitForMembers(t, []*process{a, b})
	for _, p := range append(strangers, a) {
		p.put("of "+p.name, "secret")
	}
	gossiptest.Eventually(t, "a PUT between equals", func() error { return b.checkValue("of a", "secret") })
	// There is no event to wait for, so check for several gossip rounds that nothing leaks.
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, p := range strangers {
			// A foreign daemon never catches up, so it cannot answer a GET of a key that it lacks.
			if s := p.status(); len(s.Vector) != 1 || s.Peers != 0 || s.Spaces[space].Keys != 1 {
				t.Fatalf("%s knows of others: %+v", p.name, s)
			}
			for _, q := range []*process{a, b} {
				if err := q.checkValue("of "+p.name, ""); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if s := a.status(); len(s.Vector) != 1 || s.Peers != 1 {
		t.Errorf("a knows strangers: %+v", s)
	}
}

func TestValueSizeLimit(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	b := startDaemon(t, "b", "-join", a.gossip)
	limit := string(bytes.Repeat([]byte{'x'}, maxValue))
	if code, body, err := a.do("PUT", "/v1/kv/big", []byte(limit+"x")); err != nil || code != 413 {
		t.Errorf("a value of %d bytes: %d %q %v, want 413", len(limit)+1, code, body, err)
	}
	a.put("big", limit)
	a.put("small", "next")
	gossiptest.Eventually(t, "the next PUT", func() error { return b.checkValue("small", "next") })
	gossiptest.Eventually(t, "a value at the limit", func() error { return b.checkValue("big", limit) })
}

// Random bytes on the gossip port are counted, and have no other effect.
func TestGarbageOnGossipPort(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a", "-log-level", "error")
	b := startDaemon(t, "b", "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
	b.put("before", "1")
	gossiptest.Eventually(t, "a PUT", func() error { return a.checkValue("before", "1") })
	gossiptest.Eventually(t, "equal state", func() error { return checkConverged([]*process{a, b}) })
	before, counted := a.status(), a.garbageCount()

	noise := make([]byte, 1400)
	for i := range 200 {
		rand.Read(noise)
		sendRaw(t, "udp", a.gossip, noise[:1+i*7])
		if i%10 == 0 {
			sendRaw(t, "tcp", a.gossip, noise[:1+i*7])
		}
	}
	gossiptest.Eventually(t, "counting garbage", func() error {
		if n := a.garbageCount(); n <= counted {
			return fmt.Errorf("%v, as before", n)
		}
		return nil
	})
	if after := a.status(); !reflect.DeepEqual(after, before) {
		t.Errorf("status changed from %+v to %+v", before, after)
	}
	t.Logf("counted garbage went from %v to %v", counted, a.garbageCount())
	b.put("after", "2")
	gossiptest.Eventually(t, "a PUT afterwards", func() error { return a.checkValue("after", "2") })
}

func sendRaw(t *testing.T, network, addr string, b []byte) {
	t.Helper()
	conn, err := net.DialTimeout(network, addr, gossiptest.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gossiptest.Timeout))
	conn.Write(b) // the daemon may disconnect after the first byte
}

// garbageCount returns the number of invalid packets and connections that the daemon has rejected.
func (p *process) garbageCount() float64 {
	p.t.Helper()
	return p.metric("scuttlebutt_transport_total{", `counter="reject_`) +
		p.metric("scuttlebutt_dropped_total{", `reason="malformed"`)
}
