//go:build long || system

// Command member runs a node with a map, an in-memory group, a stored group, and a blob store, and lets
// package lifecycle control it. The upgrade test also compiles this file with the previous release.
//
//	member [-key KEY | -tls-cert FILE -tls-key FILE -tls-ca FILE] NAME DIRECTORY BIND [SEED...]
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/http"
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
	cfg, dir, err := parseArgs()
	if err != nil {
		log.Fatal(err)
	}
	m, err := start(cfg, dir)
	if err != nil {
		log.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("serving name=%s gossip=%s http=%s\n", cfg.Name, m.node.Status().Addr, l.Addr())
	log.Fatal((&http.Server{Handler: m, ReadHeaderTimeout: timeout}).Serve(l))
}

// parseArgs returns the node's configuration, and the directory for all of the member's files.
func parseArgs() (cfg gossip.Config, dir string, err error) {
	var files gossip.TLSFiles
	flag.StringVar(&files.Cert, "tls-cert", "", "the `file` with the node's certificate")
	flag.StringVar(&files.Key, "tls-key", "", "the `file` with the certificate's key")
	flag.StringVar(&files.CA, "tls-ca", "", "the `file` with the CA's certificate")
	key := flag.String("key", "", "the shared `key`, of 16 bytes")
	flag.Parse()

	args := flag.Args()
	dir = args[1]
	cfg = gossip.Config{Name: args[0], Bind: args[2], Join: args[3:], Dir: filepath.Join(dir, "node"), Logger: slog.Default()}
	if *key != "" {
		cfg.Key = []byte(*key)
	}
	if files.Cert != "" {
		cfg.TLS, err = files.Config()
	}
	return cfg, dir, err
}

func start(cfg gossip.Config, dir string) (m *member, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	m = &member{maps: map[string]*model.Map[string]{"node": {}, "memory": {}, "stored": {}}}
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
	case "Leave":
		return nil, m.node.Leave(ctx)
	case "Decommission":
		return nil, m.node.Decommission(ctx)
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
