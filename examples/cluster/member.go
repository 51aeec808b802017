package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// clusterName keeps the nodes apart from other programs on this machine.
const clusterName = "example"

// noLogs discards the nodes' log lines, which would break up the table.
var noLogs = slog.New(slog.DiscardHandler)

// A member is one node of the cluster, with its copy of the map.
type member struct {
	name string
	addr string       // has port 0 until the first start
	node *gossip.Node // nil while the member is down
	data *model.Map[string]
}

func (m *member) up() bool { return m.node != nil }

// start starts the member with an empty map, and joins the nodes at the addresses in seeds. If
// faulty is not nil, it carries the member's traffic.
func (m *member) start(ctx context.Context, seeds []string, faulty *network) error {
	config := gossip.Config{Name: m.name, Cluster: clusterName, Logger: noLogs}
	if faulty == nil {
		config.Bind = m.addr
		config.Join = seeds
	} else {
		t, err := faulty.listen(ctx, m, seeds)
		if err != nil {
			return err
		}
		config.Transport = t
	}

	node, err := gossip.Start(ctx, config)
	if err != nil {
		if config.Transport != nil {
			err = errors.Join(err, config.Transport.Close(ctx))
		}
		return err
	}
	m.node = node
	m.addr = node.Status().Addr

	// Nodes that attach a map under the same name share its contents.
	m.data = new(model.Map[string])
	return node.Attach("demo", m.data)
}

// stop stops the member without telling the others, so to them it looks like a crash.
func (m *member) stop() error {
	err := m.node.Close()
	m.node = nil
	return err
}

// sees returns the number of members that m considers alive, including itself.
func (m *member) sees() int { return m.node.Status().Peers + 1 }

// staleKeys returns the number of keys in which the member's map differs from want: those that are
// missing, have another value, or should not exist.
func (m *member) staleKeys(want map[string]string) int {
	got := maps.Collect(m.data.All())
	stale := 0
	for key, value := range want {
		if have, ok := got[key]; !ok || have != value {
			stale++
		}
		delete(got, key)
	}
	return stale + len(got)
}

// freeAddr returns an address with port 0 on a random loopback IP, so that no other program takes
// a member's port while it is down. It falls back to 127.0.0.1 on systems that have no other.
func freeAddr() string {
	addr := fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "127.0.0.1:0"
	}
	l.Close()
	return addr
}
