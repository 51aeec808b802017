package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/coder/websocket"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// node is a gossip node that serves the page.
type node struct {
	*gossip.Node
	list     original.Doc           // the shared list, with one row per item
	sites    model.Presence[string] // the URL of each node
	listener net.Listener
	server   *http.Server
}

// serve starts a node for each address, prints their URLs, and runs them until ctx is done.
func serve(ctx context.Context, o options, stdout io.Writer) error {
	var nodes []*node
	defer func() {
		for _, n := range nodes {
			n.close()
		}
	}()
	failed := make(chan error, len(o.addrs))
	for i, addr := range o.addrs {
		var join []string
		if i > 0 {
			join = []string{nodes[0].Status().Addr}
		}
		n, err := start(ctx, fmt.Sprint("node-", i+1), addr, o, join)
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

// start starts a node and listens on addr. The caller must run the HTTP server.
func start(ctx context.Context, name, addr string, o options, join []string) (n *node, err error) {
	n = &node{}
	if n.listener, err = net.Listen("tcp", addr); err != nil {
		return nil, err
	}
	// The cluster name keeps out other keyless programs on loopback.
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
	routes.Handle("GET /", http.FileServer(http.Dir(o.page)))
	routes.HandleFunc("GET /nodes", localPages(n.showNodes))
	routes.HandleFunc("GET /sync", localPages(n.sync))
	n.server = web.NewServer(noCache(routes), o.hosts...)
	return n, nil
}

// noCache makes browsers ask again for the page and the list of nodes, which change between runs.
func noCache(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		next.ServeHTTP(w, r)
	})
}

// localPages lets the pages of all nodes use a route, and rejects the pages of other hosts.
func localPages(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Vary", "Origin")
		if origin := r.Header.Get("Origin"); origin != "" {
			page, err := url.Parse(origin)
			own := url.URL{Host: r.Host}
			isLocal := err == nil && (isLoopback(page.Hostname()) || strings.EqualFold(page.Hostname(), own.Hostname()))
			if !isLocal {
				http.Error(w, fmt.Sprintf("origin %q is not on this machine", origin), http.StatusForbidden)
				return
			}
			w.Header().Set("Access-Control-Allow-Origin", origin)
		}
		next(w, r)
	}
}

// isLoopback reports whether host is a loopback address, or a name that is reserved for one.
func isLoopback(host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.IsLoopback()
	}
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

// close stops the node immediately. Its pages reconnect to another node.
func (n *node) close() {
	_ = n.server.Close() // this leaves WebSockets open; sync closes them when the node is done
	_ = n.listener.Close()
	_ = n.Close()
}

func (n *node) showNodes(w http.ResponseWriter, _ *http.Request) {
	var sites []string
	for _, site := range n.sites.All() {
		sites = append(sites, site)
	}
	slices.Sort(sites)

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(sites) // fails only if the client disconnected
}

// sync replicates the list with a page over a WebSocket, until the page disconnects or the node
// stops.
func (n *node) sync(w http.ResponseWriter, r *http.Request) {
	c, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true}) // localPages has checked the origin
	if err != nil {
		return // Accept has sent the error
	}
	defer func() { _ = c.CloseNow() }() // it may be closed already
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
		_ = c.Close(websocket.StatusPolicyViolation, err.Error()[:min(len(err.Error()), 120)]) // the page may have disconnected
	}
}
