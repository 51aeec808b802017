package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

const (
	loopback = "127.0.0.1"
	// natsTimeout limits a request. It is long, so that an overloaded server slows the writers
	// instead of ending the run.
	natsTimeout = time.Minute

	// Only one in ackEvery writes requests an acknowledgment. With none, nothing would slow the writers,
	// and an overloaded server would drop writes.
	ackEvery = 100
	// maxInFlight is the number of writes by which a node may be ahead of the server. It is the client's default.
	maxInFlight = 4000

	bucketStream = "KV_" + cluster.Name        // the stream that stores the bucket
	keySubject   = "$KV." + cluster.Name + "." // followed by a key, the subject of that key's writes
)

// natsSystem returns a JetStream key-value bucket in memory. The given number of nodes embed a
// server that holds a replica, and the others are clients of those servers.
func natsSystem(name string, servers int) cluster.System {
	return cluster.System{
		Name:        name,
		NeedsQuorum: servers > 1,
		Open: func(ctx context.Context, name string, join []string, v cluster.Variant) (cluster.Node, error) {
			n := &natsNode{variant: v, first: len(join) == 0, table: map[string][]byte{}, watch: v.StartWatch()}
			if err := n.open(ctx, name, join, servers); err != nil {
				return nil, errors.Join(err, n.Close())
			}
			return n, nil
		},
	}
}

// A natsNode keeps a local copy of a bucket, which a watcher of the bucket updates. Reads use the
// copy, as in the other systems, instead of asking a server.
type natsNode struct {
	variant cluster.Variant
	first   bool           // this node creates the bucket
	server  *server.Server // nil if the node is only a client
	dir     string         // the server's directory
	conn    *nats.Conn
	bytes   atomic.Uint64 // sent and received on conn, unless it is in-process
	watch   *cluster.Watch
	writes  atomic.Uint64
	failed  atomic.Pointer[error] // why an earlier write was not acknowledged

	// Set by Start.
	startTime time.Time
	js        jetstream.JetStream
	bucket    jetstream.KeyValue
	stop      context.CancelFunc
	copying   sync.WaitGroup

	mu    sync.RWMutex
	table map[string][]byte
}

var _ cluster.Node = (*natsNode)(nil)

// open starts a server if the cluster needs another one, and connects to a server.
func (n *natsNode) open(ctx context.Context, name string, join []string, servers int) (err error) {
	if len(join) >= servers {
		url, _, _ := strings.Cut(join[len(join)%servers], " ")
		n.conn, err = nats.Connect(url, nats.SetCustomDialer(countingDialer{&n.bytes}), nats.IgnoreDiscoveredServers(), nats.Timeout(natsTimeout))
		return err
	}
	if n.dir, err = os.MkdirTemp("", "bench-nats-"); err != nil {
		return err
	}
	opts := &server.Options{
		ServerName: name, Host: loopback, Port: server.RANDOM_PORT,
		JetStream: true, StoreDir: n.dir, NoLog: true, NoSigs: true,
	}
	if servers > 1 {
		addRoutes(opts, join)
	}
	if n.server, err = server.NewServer(opts); err != nil {
		return err
	}
	n.server.Start()
	if !n.server.ReadyForConnections(cluster.JoinTimeout) {
		return fmt.Errorf("NATS server %s did not start within %v", name, cluster.JoinTimeout)
	}
	if err := cluster.Await(ctx, cluster.JoinTimeout, func() bool { return n.server.NumRemotes() == len(join) }); err != nil {
		return fmt.Errorf("NATS server %s did not reach the others: %w", name, err)
	}
	n.conn, err = nats.Connect("", nats.InProcessServer(n.server), nats.Timeout(natsTimeout))
	return err
}

// addRoutes makes a server part of the cluster at the addresses in join, or of a new one.
func addRoutes(opts *server.Options, join []string) {
	// The random name prevents a server of another cluster from joining if it redials a port that this
	// server has reused.
	opts.Cluster = server.ClusterOpts{Name: rand.Text(), Host: loopback, Port: server.RANDOM_PORT}
	// JetStream requires at least one route, and counts the routes to estimate the cluster's size. A
	// route to port 0, where nothing can listen, stands for the server itself.
	routes := []string{"nats://" + loopback + ":0"}
	for _, addr := range join {
		fields := strings.Fields(addr)
		routes, opts.Cluster.Name = append(routes, fields[1]), fields[2]
	}
	opts.Routes = server.RoutesFromStr(strings.Join(routes, ","))
}

// Addr returns the server's URL for clients. In a cluster of servers, the URL for routes and the
// cluster's name follow, separated by spaces.
func (n *natsNode) Addr() string {
	switch {
	case n.server == nil:
		return ""
	case n.server.ClusterAddr() == nil:
		return n.server.ClientURL()
	}
	return fmt.Sprintf("%s nats://%s %s", n.server.ClientURL(), n.server.ClusterAddr(), n.server.ClusterName())
}

// Peers returns the largest int, because clients have no peers to discover.
func (n *natsNode) Peers() int { return math.MaxInt }

// Start opens the bucket and starts to copy it.
func (n *natsNode) Start(ctx context.Context) error {
	n.startTime = time.Now()
	js, err := jetstream.New(n.conn, jetstream.WithDefaultTimeout(natsTimeout), jetstream.WithPublishAsyncMaxPending(maxInFlight/ackEvery),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { n.failed.Store(&err) }))
	if err != nil {
		return err
	}
	n.js = js
	open := func(ctx context.Context) (jetstream.KeyValue, error) { return js.KeyValue(ctx, cluster.Name) }
	if n.first {
		// An attempt that timed out may have created the bucket, so every attempt must use the same
		// configuration.
		cfg := jetstream.KeyValueConfig{Bucket: cluster.Name, Storage: jetstream.MemoryStorage, History: 1, Replicas: n.server.NumRemotes() + 1}
		open = func(ctx context.Context) (jetstream.KeyValue, error) { return js.CreateKeyValue(ctx, cfg) }
	}
	err = retry(ctx, func(ctx context.Context) (err error) {
		n.bucket, err = open(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("opening the NATS bucket: %w", err)
	}
	if err := retry(ctx, n.presize); err != nil {
		return fmt.Errorf("reading the size of the NATS bucket: %w", err)
	}
	ctx, n.stop = context.WithCancel(ctx)
	var watcher jetstream.KeyWatcher
	err = retry(ctx, func(context.Context) (err error) { // the watcher ends with its context
		watcher, err = n.bucket.WatchAll(ctx, jetstream.IgnoreDeletes())
		return err
	})
	if err != nil {
		return fmt.Errorf("watching the NATS bucket: %w", err)
	}
	n.copying.Go(func() {
		for e := range watcher.Updates() {
			if e != nil { // nil marks the end of the initial values
				n.mu.Lock()
				n.table[e.Key()] = e.Value()
				n.mu.Unlock()
				n.watch.Notify(e.Value())
			}
		}
	})
	return nil
}

// presize allocates the local copy with room for the bucket's keys.
func (n *natsNode) presize(ctx context.Context) error {
	status, err := n.bucket.Status(ctx)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.table = make(map[string][]byte, status.Values())
	return nil
}

// retry calls f until it succeeds. Until the servers have elected a leader, requests fail or get no
// answer, so the first attempts have short timeouts.
func retry(ctx context.Context, f func(context.Context) error) error {
	for timeout := 200 * time.Millisecond; ; timeout += timeout / 2 {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := f(attempt)
		if err != nil {
			<-attempt.Done()
		}
		cancel()
		if err == nil || ctx.Err() != nil || timeout > cluster.JoinTimeout {
			return err
		}
	}
}

func (n *natsNode) StartTime() time.Time { return n.startTime }

// Put publishes to the key's subject without waiting for an acknowledgment, as the other systems
// don't wait for a replica. KeyValue.Put would limit a writer to one write per round trip.
func (n *natsNode) Put(_ context.Context, key string, value []byte) error {
	if err := n.failed.Load(); err != nil {
		return *err
	}
	stored := n.variant.Encode(key, value)
	count := n.writes.Add(1)
	if count%ackEvery != 0 {
		return n.conn.Publish(keySubject+key, stored)
	}
	_, err := n.js.PublishAsync(keySubject+key, stored, jetstream.WithStallWait(natsTimeout))
	return err
}

func (n *natsNode) Get(key string) ([]byte, bool) {
	n.mu.RLock()
	stored, ok := n.table[key]
	n.mu.RUnlock()
	return n.variant.Decode(key, stored), ok
}

func (n *natsNode) Len() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.table)
}

func (n *natsNode) Watched() int { return n.watch.Count() }

// Age implements cluster.Ager. It purges only the delete marker of key. Concurrent calls to
// KeyValue.PurgeDeletes can block forever, because one may wait for a marker that another has purged.
func (n *natsNode) Age(ctx context.Context, key string) error {
	if err := n.bucket.Delete(ctx, key); err != nil {
		return err
	}
	stream, err := n.js.Stream(ctx, bucketStream)
	if err != nil {
		return err
	}
	return stream.Purge(ctx, jetstream.WithPurgeSubject(keySubject+key))
}

// Traffic counts a client's connection in both directions, and what a server sends to other
// servers. A server reports only the sizes of the messages, without subjects and framing.
func (n *natsNode) Traffic() cluster.Traffic {
	total := n.bytes.Load()
	if n.server != nil {
		if routes, err := n.server.Routez(nil); err == nil {
			for _, r := range routes.Routes {
				total += uint64(r.OutBytes)
			}
		}
	}
	return cluster.Traffic{Wire: total, Payload: total}
}

func (n *natsNode) Close() error {
	if n.stop != nil {
		n.stop()
	}
	if n.conn != nil {
		n.conn.Close()
	}
	n.copying.Wait()
	n.watch.Close()
	if n.server != nil {
		n.server.Shutdown()
		n.server.WaitForShutdown()
	}
	return os.RemoveAll(n.dir)
}

// A countingDialer counts the bytes that its connections send and receive.
type countingDialer struct{ bytes *atomic.Uint64 }

// Dial implements nats.CustomDialer.
func (d countingDialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.DialTimeout(network, address, natsTimeout)
	if err != nil {
		return nil, err
	}
	return cluster.CountingConn{Conn: c, Bytes: d.bytes}, nil
}
