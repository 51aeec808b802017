package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/coder/websocket"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// node is one of those that serve the page.
type node struct {
	*gossip.Node
	list     original.Doc           // of items, as rows
	sites    model.Presence[string] // where each node's page is
	listener net.Listener
	server   http.Server
}

// serve starts a node for each address, says where their pages are, and ends them when ctx is done.
func serve(ctx context.Context, addrs []string, page string, stdout io.Writer) error {
	var nodes []*node
	defer func() {
		for _, n := range nodes {
			n.close()
		}
	}()
	failed := make(chan error, len(addrs))
	for i, addr := range addrs {
		var join []string
		if i > 0 {
			join = []string{nodes[0].Status().Addr}
		}
		n, err := start(ctx, fmt.Sprint("node-", i+1), addr, page, join)
		if err != nil {
			return err
		}
		nodes = append(nodes, n)
		go func() { failed <- n.server.Serve(n.listener) }()
		fmt.Fprintf(stdout, "%s http://%s\n", n.Status().Self.Node, n.listener.Addr())
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

// start starts a node whose page is at an address. Its server does not run yet.
func start(ctx context.Context, name, addr, page string, join []string) (n *node, err error) {
	n = &node{}
	if n.listener, err = net.Listen("tcp", addr); err != nil {
		return nil, err
	}
	if n.Node, err = gossip.Start(ctx, gossip.Config{Name: name, Cluster: "board", Bind: "127.0.0.1:0", Join: join}); err != nil {
		return nil, errors.Join(err, n.listener.Close())
	}
	err = cmp.Or(n.Attach("list", &n.list), n.Attach("sites", &n.sites))
	if err == nil {
		err = n.sites.Set(ctx, "http://"+n.listener.Addr().String())
	}
	if err != nil {
		return nil, errors.Join(err, n.listener.Close(), n.Close())
	}
	routes := http.NewServeMux()
	routes.Handle("GET /", http.FileServer(http.Dir(page)))
	routes.HandleFunc("GET /nodes", n.showNodes)
	routes.HandleFunc("GET /sync", n.sync)
	n.server = http.Server{Handler: noCache(routes), ReadHeaderTimeout: 10 * time.Second}
	return n, nil
}

// noCache makes browsers ask again for the page and the list of nodes, which change between runs.
func noCache(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		next.ServeHTTP(w, r)
	})
}

// close ends a node at once. Pages go to another one.
func (n *node) close() {
	_ = n.server.Close() // the connections of pages are not its any more: they end with the node
	_ = n.listener.Close()
	_ = n.Close()
}

func (n *node) showNodes(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(slices.Sorted(maps.Values(maps.Collect(n.sites.All())))) // a page that has gone needs no answer
}

// sync lets a page take part, until one of the two ends.
func (n *node) sync(w http.ResponseWriter, r *http.Request) {
	host, _, _ := net.SplitHostPort(r.Host)
	c, err := websocket.Accept(w, r, &websocket.AcceptOptions{OriginPatterns: []string{host + ":*"}}) // pages of all nodes
	if err != nil {
		return // it has answered
	}
	defer func() { _ = c.CloseNow() }() // the page may have gone
	c.SetReadLimit(original.MaxLine)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go func() {
		select {
		case <-n.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	conn := websocket.NetConn(ctx, c, websocket.MessageBinary)
	if err := n.list.Sync(ctx, conn, original.SyncConfig{Live: true}); err != nil {
		_ = c.Close(websocket.StatusPolicyViolation, err.Error()[:min(len(err.Error()), 120)]) // the page may have gone
	}
}
