package groups

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	nodeCount = 3
	maxGroups = 10_000
	timeout   = 2 * time.Minute // for each wait for other nodes
)

// A node is a parent with its host.
type node struct {
	*gossip.Node
	transport *swim.Transport
	host      *group.Host
}

type nodes []*node

// startNodes starts a cluster. Groups can be stored if dir is set, and the nodes reach each other
// over p if that is set. The caller must close the result, even after an error.
func startNodes(ctx context.Context, dir string, p *path) (all nodes, err error) {
	ca := gossiptest.NewAuthority()
	for i := range nodeCount {
		name := fmt.Sprint("node", i)
		cfg := swim.Config{Name: name, Cluster: cluster.Name, Bind: anyPort, TLS: ca.Config(name)}
		if i > 0 {
			cfg.Join = []string{all[0].transport.Addr()}
		}
		n := new(node)
		if p != nil {
			n.transport, err = p.startBehindProxy(ctx, cfg)
		} else {
			n.transport, err = swim.Start(ctx, cfg)
		}
		if err != nil {
			return all, err
		}
		if n.Node, err = gossip.Start(ctx, gossip.Config{Name: name, Cluster: cluster.Name, Transport: n.transport}); err != nil {
			return all, errors.Join(err, n.transport.Close(ctx))
		}
		all = append(all, n)
		hostConfig := group.HostConfig{MaxGroups: maxGroups}
		if dir != "" {
			hostConfig.Dir = filepath.Join(dir, name)
		}
		if n.host, err = group.OpenWith(ctx, n.Node, hostConfig); err != nil {
			return all, err
		}
	}
	for _, n := range all {
		if err := cluster.Await(ctx, timeout, func() bool { return n.Status().Peers == nodeCount-1 }); err != nil {
			return all, fmt.Errorf("waiting for the cluster to form: %w", err)
		}
	}
	return all, nil
}

func (all nodes) close() (err error) {
	for _, n := range all {
		if n.host != nil {
			err = errors.Join(err, cluster.Discard(n.host))
		}
	}
	for _, n := range all {
		err = errors.Join(err, cluster.Discard(n))
	}
	return err
}

// sent returns the bytes that all nodes have sent. TCP is counted at the receiver, because the sender
// counts only when its write returns.
func (all nodes) sent() (bytes uint64) {
	for _, n := range all {
		c := n.transport.Counters()
		bytes += c["udp_bytes_out"] + c["tcp_bytes_in"]
	}
	return bytes
}

func groupName(i int) string { return fmt.Sprint("group-", i) }

// join joins the first count groups, and returns a map in each. It does not wait for their data.
func (n *node) join(ctx context.Context, count int, cfg group.Config) ([]model.Map[[]byte], error) {
	data := make([]model.Map[[]byte], count)
	for i := range data {
		g, err := n.host.Join(ctx, groupName(i), cfg)
		if err == nil {
			err = g.Attach("data", &data[i])
		}
		if err != nil {
			return nil, err
		}
	}
	return data, nil
}

// awaitHolders waits until all nodes see the given number of live holders in each of the first count groups.
func (all nodes) awaitHolders(ctx context.Context, count, holders int) error {
	for _, n := range all {
		for i := range count {
			err := cluster.Await(ctx, timeout, func() bool {
				found := 0
				for _, m := range n.host.Members(groupName(i)) {
					if m.Live && m.Holder {
						found++
					}
				}
				return found == holders
			})
			if err != nil {
				return fmt.Errorf("waiting for %d holders of %s: %w", holders, groupName(i), err)
			}
		}
	}
	return nil
}

// awaitKeys waits until each map has the given number of keys.
func awaitKeys(ctx context.Context, data []model.Map[[]byte], keys int) error {
	for i := range data {
		if err := cluster.Await(ctx, timeout, func() bool { return data[i].Len() == keys }); err != nil {
			return fmt.Errorf("waiting for the keys of %s: %w", groupName(i), err)
		}
	}
	return nil
}
