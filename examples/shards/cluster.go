package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
)

const service = "shards" // the name under which nodes call each other

// errNotSent reports that a member has received no part of a request.
var errNotSent = errors.New("cannot call the node")

// A cluster reports where the partitions are and where they belong, and sends requests to the members.
type cluster struct {
	self   string
	node   *gossip.Node
	host   *group.Host
	client *http.Client // sends requests over calls
}

func newCluster(self string, node *gossip.Node, host *group.Host) *cluster {
	// A node name need not be a valid host name, so URLs carry it in hexadecimal.
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		name, _ := hex.DecodeString(strings.TrimSuffix(addr, ":80"))
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		conn, err := node.Dial(ctx, string(name), service)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNotSent, err)
		}
		return conn, nil
	}
	transport := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute}
	return &cluster{self, node, host, &http.Client{Transport: transport, Timeout: writeTimeout + time.Second}}
}

// owners returns the nodes that should have a partition.
func (c *cluster) owners(partition string) (names []string) {
	for _, m := range c.node.ReadyOwners(partition, copies, nil) {
		names = append(names, m.Name)
	}
	return names
}

// holders returns the live nodes that have a partition. All nodes put them in the same order, with the
// draining ones last, so the requests for a key usually go to one copy.
func (c *cluster) holders(partition string) []string {
	members := c.host.Members(partition)
	var ready, others []string
	for _, m := range c.node.Owners(partition, math.MaxInt) {
		switch {
		case !slices.Contains(members, group.Member{Name: m.Name, Live: true, Holder: true}):
		case m.Draining:
			others = append(others, m.Name)
		default:
			ready = append(ready, m.Name)
		}
	}
	return append(ready, others...)
}

// isAlone reports whether no other node has a partition or should have it. A copy that is down counts, so
// a node that is cut off does not act as a single-node cluster.
func (c *cluster) isAlone(partition string) bool {
	return len(c.host.Members(partition)) == 1 && !c.hasReadyPeer()
}

// hasReadyPeer reports whether another node can take partitions.
func (c *cluster) hasReadyPeer() bool {
	return len(c.node.ReadyOwners("", 1, func(m gossip.Member) bool { return !m.Self })) > 0
}

// ask sends a request to a member, and returns the status and body of the response.
func (c *cluster) ask(ctx context.Context, member, method, path string, body []byte) (int, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+hex.EncodeToString([]byte(member))+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return 0, nil, errors.Unwrap(err) // without the URL
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}
