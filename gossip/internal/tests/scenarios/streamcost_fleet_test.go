//go:build long || race

package scenarios

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A replica is a node and its one map.
type replica struct {
	node *gossip.Node
	data *model.Map[string]
}

// startCluster starts one cluster with the named nodes.
func startCluster(t *testing.T, names ...string) (all []replica) {
	t.Helper()
	cluster := gossiptest.Start(t, names...)
	for _, name := range names {
		r := replica{node: cluster.Node(name), data: new(model.Map[string])}
		if err := r.node.Attach("data", r.data); err != nil {
			t.Fatal(err)
		}
		all = append(all, r)
	}
	return all
}

func startClient(t *testing.T, i int) replica {
	t.Helper()
	return startCluster(t, fmt.Sprint("device-", i))[0]
}

// write sets a key to a value of 100 bytes.
func (r replica) write(t *testing.T, key string) {
	t.Helper()
	if err := r.data.Set(t.Context(), key, strings.Repeat("x", 100)); err != nil {
		t.Fatal(err)
	}
}

// A fleet is three servers and their clients, in virtual time.
type fleet struct {
	t       *testing.T
	servers []replica
	clients []replica
	bytes   atomic.Int64 // on all streams, in both directions
}

// newFleet starts the servers, and n clients that are not connected.
func newFleet(t *testing.T, n int) *fleet {
	t.Helper()
	f := &fleet{t: t, servers: startCluster(t, "a", "b", "c")}
	f.servers[0].write(t, "first")
	f.servers[0].write(t, "second")
	time.Sleep(2 * time.Minute)
	for i := range n {
		f.clients = append(f.clients, startClient(t, i))
	}
	return f
}

type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}

// sync runs a stream between client i and its server, until it ends.
func (f *fleet) sync(i int, server, client gossip.SyncConfig) {
	run := func(r replica, conn net.Conn, cfg gossip.SyncConfig) {
		ctx := f.t.Context()
		if err := r.node.Sync(ctx, countingConn{conn, &f.bytes}, cfg); err != nil && ctx.Err() == nil {
			f.t.Errorf("stream of client %d: %v", i, err)
		}
	}
	near, far := net.Pipe()
	go run(f.servers[i%len(f.servers)], far, server)
	run(f.clients[i], near, client)
}

// connect opens a live stream for each client, and lets the fleet become idle.
func (f *fleet) connect(server, client gossip.SyncConfig) {
	server.Live = true
	client.Live = true
	for i := range f.clients {
		go f.sync(i, server, client)
		time.Sleep(4 * time.Second / time.Duration(len(f.clients)))
	}
	time.Sleep(12 * time.Second)
}

// cost returns the bytes per client that the streams carry during do, beyond idle bytes a second.
func (f *fleet) cost(idle float64, do func()) float64 {
	start, before := time.Now(), f.bytes.Load()
	do()
	return float64(f.bytes.Load()-before)/float64(len(f.clients)) - idle*time.Since(start).Seconds()
}

// idleRate returns the bytes per second and client while nothing happens.
func (f *fleet) idleRate() float64 {
	const period = 20 * time.Second
	return f.cost(0, func() { time.Sleep(period) }) / period.Seconds()
}

// deleteKey deletes a key on a server, and returns how long it took until every node had collected
// it. It then lets the last reports spread.
func (f *fleet) deleteKey(key string) time.Duration {
	if err := f.servers[0].data.Delete(f.t.Context(), key); err != nil {
		f.t.Fatal(err)
	}

	start := time.Now()
	for _, r := range slices.Concat(f.servers, f.clients) {
		for r.holds(key) {
			if time.Since(start) > 20*time.Minute {
				f.t.Fatalf("the key is not collected: %v", r.node.Status().Waiting)
			}
			time.Sleep(time.Second)
		}
	}
	took := time.Since(start)

	time.Sleep(time.Minute)
	return took
}

// holds reports whether the node has the key, or any tombstone.
func (r replica) holds(key string) bool {
	_, holds := r.data.Get(key)
	for _, s := range r.node.Status().Spaces {
		holds = holds || s.Tombstones > 0
	}
	return holds
}
