package strict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// A client is a node without members, which reaches the servers only over streams. The servers
// treat it as gossip.SyncConfig.Client does.

const clientPrefix = "client"

var clientProfile = profile{name: "clients", hasClients: true, faults: []func(*cluster){
	(*cluster).cut, (*cluster).heal, (*cluster).restartAny, (*cluster).attachAll,
}}

// A stream is an open two-way stream.
type stream struct{ server, client *sim.Node }

// areServers reports whether two nodes see each other in their membership.
func areServers(a, b string) bool {
	return !strings.HasPrefix(a, clientPrefix) && !strings.HasPrefix(b, clientPrefix)
}

// addClients makes the existing nodes the servers, and starts enough clients to outvote them.
func (c *cluster) addClients() {
	c.servers = slices.Clone(c.Nodes())
	for i := range len(c.servers) {
		c.clients = append(c.clients, c.Join(fmt.Sprint(clientPrefix, i)))
	}
}

// moveClients ends some streams, and opens others. A client can have several.
func (c *cluster) moveClients() {
	for _, s := range slices.Clone(c.streams) {
		if chance(c.rng, 2) {
			c.endStream(s)
		}
	}
	for _, client := range c.clients {
		if chance(c.rng, 4) {
			c.connect(client)
		}
	}
}

// connect opens a stream to a random server, or replaces the one that is open.
func (c *cluster) connect(client *sim.Node) {
	s := stream{pick(c.rng, c.servers...), client}
	s.server.Sync(client, true)
	if !slices.Contains(c.streams, s) {
		c.streams = append(c.streams, s)
	}
}

// endStream closes a stream, and makes its server exclude the client.
func (c *cluster) endStream(s stream) {
	c.dropStream(s)
	s.server.Engine().Internal().ExcludeClient(s.server.Clock(), s.client.Name())
}

func (c *cluster) dropStream(s stream) {
	s.server.Sync(s.client, false)
	c.streams = slices.DeleteFunc(c.streams, func(open stream) bool { return open == s })
}

// breakStreams closes the streams of a node that is about to crash, and so excludes nobody.
func (c *cluster) breakStreams(n *sim.Node) {
	for _, s := range slices.Clone(c.streams) {
		switch n {
		case s.server:
			c.dropStream(s)
		case s.client:
			c.endStream(s)
		}
	}
}
