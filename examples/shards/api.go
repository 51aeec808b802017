package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
)

const (
	maxKey   = 1 << 10 // bytes
	maxValue = 512 << 10

	findTimeout  = 5 * time.Second  // limits the search for a copy that can serve
	writeTimeout = 10 * time.Second // limits a write and its confirmation
)

// An api answers the requests of clients and members.
type api struct {
	cluster        *cluster
	partitions     []*partition
	decommissioned atomic.Bool // the process ends once it has no partitions
}

func newAPI(c *cluster) *api {
	a := &api{cluster: c}
	for i := range numPartitions {
		a.partitions = append(a.partitions, &partition{name: fmt.Sprintf("p%02d", i), cluster: c})
	}
	return a
}

func (a *api) partitionOf(key string) *partition {
	return a.partitions[crc32.ChecksumIEEE([]byte(key))%uint32(numPartitions)]
}

func (a *api) forClients() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /keys/{key...}", a.forward)
	mux.HandleFunc("PUT /keys/{key...}", a.forward)
	mux.HandleFunc("DELETE /keys/{key...}", a.forward)
	mux.HandleFunc("GET /status", a.status)
	mux.HandleFunc("POST /decommission", web.Untimed(a.decommission))
	mux.HandleFunc("POST /forget/{node...}", web.Untimed(a.forget))
	return mux
}

// forMembers returns the routes that answer from this node's own copies, and never forward.
func (a *api) forMembers() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/key", a.serve)
	mux.HandleFunc("GET /serving/{partition}", func(w http.ResponseWriter, r *http.Request) {
		i := slices.IndexFunc(a.partitions, func(p *partition) bool { return p.name == r.PathValue("partition") })
		if i < 0 || !a.partitions[i].use(func(*replica) {}) {
			w.WriteHeader(http.StatusMisdirectedRequest)
		}
	})
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		s := nodeStatus{Partitions: map[string]int{}}
		for _, p := range a.partitions {
			p.use(func(r *replica) { s.Partitions[p.name] = r.data.Len() })
			s.Keys += s.Partitions[p.name]
		}
		_ = json.NewEncoder(w).Encode(s) // it fails only if the caller is gone
	})
	return mux
}

// forward passes a client's request to a holder. It tries another holder only if the retry cannot repeat a write.
func (a *api) forward(w http.ResponseWriter, r *http.Request) {
	key := r.PathValue("key")
	value, err := io.ReadAll(io.LimitReader(web.Body(w, r), maxValue+1))
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	case key == "" || len(key) > maxKey:
		http.Error(w, fmt.Sprintf("a key must have 1 to %d bytes", maxKey), http.StatusBadRequest)
		return
	case len(value) > maxValue:
		http.Error(w, fmt.Sprintf("a value must have at most %d bytes", maxValue), http.StatusRequestEntityTooLarge)
		return
	}
	name, isWrite := a.partitionOf(key).name, r.Method == http.MethodPut || r.Method == http.MethodDelete
	search, cancel := context.WithTimeout(r.Context(), findTimeout)
	defer cancel()
	for ; search.Err() == nil; pause(search, poll) {
		for _, holder := range a.cluster.holders(name) {
			status, body, err := a.cluster.ask(r.Context(), holder, r.Method, "/key?k="+url.QueryEscape(key), value)
			if err == nil && status != http.StatusMisdirectedRequest {
				w.Header().Set("Content-Type", "application/octet-stream")
				w.Header().Set("Served-By", holder)
				w.WriteHeader(status)
				w.Write(body)
				return
			}
			if err != nil && isWrite && !errors.Is(err, errNotSent) {
				unknownOutcome(w, fmt.Errorf("%s: %w", holder, err))
				return
			}
		}
	}
	http.Error(w, "no copy of partition "+name+" is available", http.StatusServiceUnavailable)
}

// serve answers a forwarded request. Status 421 means that the request had no effect.
func (a *api) serve(w http.ResponseWriter, r *http.Request) {
	key := r.URL.Query().Get("k")
	value, err := io.ReadAll(r.Body)
	ctx, cancel := context.WithTimeout(r.Context(), writeTimeout)
	defer cancel()
	p := a.partitionOf(key)
	served := err == nil && p.use(func(local *replica) {
		switch r.Method {
		case http.MethodPut:
			err = local.data.Set(ctx, key, value)
		case http.MethodDelete:
			err = local.data.Delete(ctx, key)
		default:
			if value, ok := local.data.Get(key); ok {
				w.Write(value)
			} else {
				http.Error(w, "no such key", http.StatusNotFound)
			}
			return
		}
		if err == nil && !a.cluster.isAlone(p.name) {
			err = local.group.Confirm(ctx, copies)
		}
		if err != nil {
			unknownOutcome(w, err)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	if !served {
		w.WriteHeader(http.StatusMisdirectedRequest)
	}
}

func unknownOutcome(w http.ResponseWriter, err error) {
	http.Error(w, "the write may or may not take effect: "+err.Error(), http.StatusGatewayTimeout)
}

// A nodeStatus describes the copies that a node serves.
type nodeStatus struct {
	Keys       int            `json:"keys"`
	Partitions map[string]int `json:"partitions,omitempty"` // the number of keys in each
	Error      string         `json:"error,omitempty"`      // why the node did not answer
}

// status collects the status of each node that is live or has a copy.
func (a *api) status(w http.ResponseWriter, r *http.Request) {
	all := map[string]*nodeStatus{}
	for _, m := range a.cluster.node.Owners("", math.MaxInt) {
		all[m.Name] = new(nodeStatus)
	}
	for _, p := range a.partitions {
		for _, m := range a.cluster.host.Members(p.name) {
			all[m.Name] = new(nodeStatus)
		}
	}
	var requests sync.WaitGroup
	for name, s := range all {
		requests.Go(func() {
			_, body, err := a.cluster.ask(r.Context(), name, http.MethodGet, "/status", nil)
			if err == nil {
				err = json.Unmarshal(body, s)
			}
			if err != nil {
				s.Error = err.Error()
			}
		})
	}
	requests.Wait()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(all) // it fails only if the client is gone
}

// decommission drains this node. It then owns nothing, so placement hands off all of its partitions.
func (a *api) decommission(w http.ResponseWriter, r *http.Request) {
	if !a.cluster.hasReadyPeer() {
		http.Error(w, "no other node is ready to take the partitions", http.StatusConflict)
		return
	}
	a.decommissioned.Store(true) // the node is draining even if Drain fails to tell all peers in time
	if err := a.cluster.node.Drain(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusAccepted)
}

// forget declares that a node and its copies are permanently lost.
func (a *api) forget(w http.ResponseWriter, r *http.Request) {
	name, c := r.PathValue("node"), a.cluster
	err := c.node.Retire(r.Context(), name) // it refuses a live node
	for _, p := range a.partitions {
		hasCopy := slices.ContainsFunc(c.host.Members(p.name), func(m group.Member) bool { return m.Name == name })
		if hasCopy && (err == nil || errors.Is(err, gossip.ErrUnknownNode)) {
			err = c.host.Forget(r.Context(), p.name, name)
		}
	}
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, gossip.ErrUnknownNode):
		http.Error(w, err.Error(), http.StatusNotFound)
	case errors.Is(err, gossip.ErrAlive):
		http.Error(w, err.Error(), http.StatusConflict)
	default:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
