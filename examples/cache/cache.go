package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	service  = "cache" // the name under which nodes call each other
	maxPages = 1000    // per node
	maxBytes = 1 << 20 // per page

	loadTimeout = 10 * time.Second
)

// A page is a response from the origin.
type page struct {
	status      int
	contentType string
	body        []byte
	noStore     bool // the origin forbids caches to keep it
}

// A pageLoader returns a page, which it loads only once.
type pageLoader func() (page, error)

// A cache is one node's part of the sharded cache.
type cache struct {
	node    *gossip.Node
	origin  string
	members *http.Client // sends requests over calls
	pages   *lru.Cache[string, pageLoader]
}

func newCache(node *gossip.Node, origin string) *cache {
	// A node name need not be a valid host name, so URLs carry it in hexadecimal.
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		name, _ := hex.DecodeString(strings.TrimSuffix(addr, ":80"))
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return node.Dial(ctx, string(name), service)
	}
	transport := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute}
	pages, _ := lru.New[string, pageLoader](maxPages) // it fails only if the size is not positive
	members := &http.Client{Transport: transport, Timeout: loadTimeout + time.Second}
	return &cache{node: node, origin: strings.TrimSuffix(origin, "/"), members: members, pages: pages}
}

// forward answers a client. It asks the owners in order, because the first may have crashed.
func (c *cache) forward(w http.ResponseWriter, r *http.Request) {
	key := r.URL.RequestURI()
	for _, owner := range c.node.ReadyOwners(key, 3, func(m gossip.Member) bool { return m.Tags["role"] == "cache" }) {
		p, err := get(r.Context(), c.members, "http://"+hex.EncodeToString([]byte(owner.Name))+key)
		if err == nil {
			w.Header().Set("Served-By", owner.Name)
			p.write(w)
			return
		}
		if r.Context().Err() != nil {
			return // the client is gone
		}
		slog.Warn("an owner did not answer", "owner", owner.Name, "error", err)
	}
	c.serve(w, r) // no owner is available, as when all nodes are draining
}

// serve answers from this node's pages. It never forwards, so nodes that disagree about the owner
// cannot forward a request in a loop.
func (c *cache) serve(w http.ResponseWriter, r *http.Request) {
	key := r.URL.RequestURI()
	load := sync.OnceValues(func() (page, error) {
		p, err := c.load(context.Background(), key) // other requests may share this load
		if err != nil || p.status != http.StatusOK || p.noStore {
			c.pages.Remove(key) // the next request tries again
		}
		return p, err
	})
	earlier, shared, _ := c.pages.PeekOrAdd(key, load)
	if shared {
		c.pages.Get(key) // marks it as recently used
		load = earlier
	}
	p, err := load()
	if shared && p.noStore { // the page was meant for another request
		p, err = c.load(r.Context(), key)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	p.write(w)
}

// load fetches a page from the origin.
func (c *cache) load(ctx context.Context, key string) (page, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	return get(ctx, http.DefaultClient, c.origin+key)
}

// get fetches a page from a member or the origin.
func get(ctx context.Context, client *http.Client, url string) (page, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return page{}, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return page{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBytes+1))
	if len(body) > maxBytes {
		err = fmt.Errorf("%s is larger than %d bytes", req.URL.Redacted(), maxBytes)
	}
	return page{resp.StatusCode, resp.Header.Get("Content-Type"), body, hasNoStore(resp.Header)}, err
}

func hasNoStore(header http.Header) bool {
	directives := strings.Join(header.Values("Cache-Control"), ",")
	for directive := range strings.SplitSeq(directives, ",") {
		if strings.EqualFold(strings.TrimSpace(directive), "no-store") {
			return true
		}
	}
	return false
}

func (p page) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", p.contentType)
	if p.noStore {
		w.Header().Set("Cache-Control", "no-store")
	}
	w.WriteHeader(p.status)
	w.Write(p.body)
}
