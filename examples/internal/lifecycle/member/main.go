//go:build long || system

// Command member runs a node with a map, an in-memory group, a stored group, and a blob store, and lets
// package lifecycle control it. It must compile with every release from 0.4 on.
//
//	member NAME DIRECTORY BIND [SEED...]
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// timeout limits the start, and each command.
const timeout = 30 * time.Second

type member struct {
	node  *gossip.Node
	host  *group.Host
	store *blob.Store
	maps  map[string]*model.Map[string]
}

func main() {
	m, err := start(os.Args[1], os.Args[2], os.Args[3], os.Args[4:])
	if err != nil {
		log.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("serving name=%s gossip=%s http=%s\n", os.Args[1], m.node.Status().Addr, l.Addr())
	log.Fatal((&http.Server{Handler: m, ReadHeaderTimeout: timeout}).Serve(l))
}

func start(name, dir, bind string, seeds []string) (m *member, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	m = &member{maps: map[string]*model.Map[string]{"node": {}, "memory": {}, "stored": {}}}
	cfg := gossip.Config{Name: name, Bind: bind, Join: seeds, Dir: filepath.Join(dir, "node"), Logger: slog.Default()}
	if m.node, err = gossip.Start(ctx, cfg); err != nil {
		return nil, err
	}
	if err := m.node.Attach("data", m.maps["node"]); err != nil {
		return nil, err
	}
	if m.host, err = group.OpenWith(ctx, m.node, group.HostConfig{Dir: filepath.Join(dir, "groups"), Logger: cfg.Logger}); err != nil {
		return nil, err
	}
	for _, name := range []string{"memory", "stored"} {
		g, err := m.host.Join(ctx, name, group.Config{Stored: name == "stored"})
		if err == nil {
			err = errors.Join(g.Attach("data", m.maps[name]), g.Synced(ctx))
		}
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", name, err)
		}
	}
	// No repair may hide a missing handoff.
	m.store, err = blob.Open(ctx, m.node, blob.Config{Dir: filepath.Join(dir, "blobs"), RepairInterval: time.Hour, Logger: cfg.Logger})
	return m, err
}

type command struct {
	Op, Map, Key, Value string
	Content             []byte
	Copies              int
}

// ServeHTTP runs a list of commands without a pause, and responds with the result of the last.
func (m *member) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var commands []command
	var result any
	err := json.NewDecoder(r.Body).Decode(&commands)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	for _, c := range commands {
		if result, err = m.run(r.Context(), c); err != nil {
			http.Error(w, fmt.Sprintln(c.Op, c.Map, c.Key, err), http.StatusInternalServerError)
			return
		}
	}
	_ = json.NewEncoder(w).Encode(result) // it fails only if the test is gone
}

func (m *member) run(ctx context.Context, c command) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch c.Op {
	case "Set":
		return nil, m.maps[c.Map].Set(ctx, c.Key, c.Value)
	case "Delete":
		return nil, m.maps[c.Map].Delete(ctx, c.Key)
	case "State":
		return m.state(), nil
	case "Put":
		return m.store.Put(ctx, c.Key, bytes.NewReader(c.Content), c.Copies)
	case "Unpin":
		return nil, m.store.Unpin(ctx, c.Key)
	case "Get":
		pin, _ := m.store.Lookup(c.Key)
		r, err := m.store.Get(ctx, pin.Ref)
		if err != nil {
			return nil, err
		}
		defer func() { _ = r.Close() }()
		return io.ReadAll(r)
	case "Drain":
		return nil, m.node.Drain(ctx)
	case "Group.Leave":
		return nil, errors.Join(m.host.Group("memory").Leave(ctx), m.host.Group("stored").Leave(ctx))
	case "MemoryGroup.Leave":
		return nil, m.host.Group("memory").Leave(ctx)
	case "Host.Close":
		return nil, m.host.Close()
	case "Store.Leave":
		return nil, m.store.Leave(ctx)
	case "Store.Close":
		return nil, m.store.Close()
	case "Leave":
		return nil, m.node.Leave(ctx)
	case "Decommission":
		if n, ok := any(m.node).(interface{ Decommission(context.Context) error }); ok {
			return nil, n.Decommission(ctx)
		}
	}
	return nil, errors.ErrUnsupported
}

// state returns the maps, the pins, and the names of the stores.
func (m *member) state() map[string]map[string]string {
	all := map[string]map[string]string{"pins": {}, "stores": {}}
	for name, data := range m.maps {
		all[name] = maps.Collect(data.All())
	}
	for name, pin := range m.store.Pins() {
		all["pins"][name] = pin.Ref.String()
	}
	for _, name := range m.store.Stores() {
		all["stores"][name] = "open"
	}
	return all
}
