package wan

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A transfer is the cost of getting data to the remote node.
type transfer struct {
	took  time.Duration
	bytes int64 // in both directions
}

// plainTCP measures the baseline for a transfer: the remote node sends a request of one byte, and
// gets size bytes back in one stream. As for the nodes' links, the connection is already open, and
// only the path limits its speed.
func plainTCP(ctx context.Context, seed int64, p path, size int) (transfer, error) {
	return simulate(ctx, seed, func(ctx context.Context, w *world) (transfer, error) {
		const serverName = "server"
		w.connectRemote(serverName, p)
		server, err := w.join(serverName)
		if err != nil {
			return transfer{}, err
		}
		client, err := w.join(remote)
		if err != nil {
			return transfer{}, err
		}
		client.Link([]string{serverName})

		began := time.Now()
		if err := client.Send(serverName, transport.Stream, []byte{0}); err != nil {
			return transfer{}, err
		}
		if err := receive(ctx, server, 1); err != nil {
			return transfer{}, err
		}
		// The pieces are large enough that maxMB of them fit in the client's receive queue.
		piece := make([]byte, 2<<20)
		for left := size; left > 0; left -= len(piece) {
			if err := server.Send(remote, transport.Stream, piece[:min(left, len(piece))]); err != nil {
				return transfer{}, err
			}
		}
		err = receive(ctx, client, size)
		return transfer{time.Since(began), int64(w.net.Counters().SentBytes)}, err
	})
}

// receive waits until size bytes have arrived at an endpoint.
func receive(ctx context.Context, end *memnet.Endpoint, size int) error {
	for size > 0 {
		select {
		case p := <-end.Receive():
			size -= len(p.Bytes)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// A route returns the node that sends a writer's records to a reader.
type route func(writer, reader int) (sender int)

// direct is the route with the fewest hops: the writer sends to every node.
func direct(writer, _ int) int { return writer }

// relayed is the route with the least traffic between zones: the writer sends to the first node of
// each other zone, which forwards to the rest of its zone.
func relayed(writer, reader int) int {
	relay := reader % zoneCount
	inWritersZone := reader%zoneCount == writer%zoneCount
	if inWritersZone || reader == relay {
		return writer
	}
	return relay
}

// startMesh starts the baseline for a broadcast: every node has a connection to every other one, and
// keys and values follow a fixed route, without acknowledgments or repair.
func startMesh(w *world, names []string, sender route, arrived func(node int, key string)) (broadcast, error) {
	ends := make([]*memnet.Endpoint, len(names))
	for i, name := range names {
		end, err := w.join(name)
		if err != nil {
			return broadcast{}, err
		}
		end.Link(names[:i])
		ends[i] = end
	}
	var writers sync.Map // by key
	deliver := func(node, writer int, record []byte) error {
		arrived(node, string(record[:keySize]))
		for reader, name := range names {
			if reader == node || sender(writer, reader) != node {
				continue
			}
			if err := ends[node].Send(name, transport.Stream, record); err != nil {
				return fmt.Errorf("plain TCP: %w", err)
			}
		}
		return nil
	}
	for i, end := range ends {
		w.others.Go(func() {
			for p := range end.Receive() {
				writer, _ := writers.Load(string(p.Bytes[:keySize]))
				_ = deliver(i, writer.(int), p.Bytes) // a record that is not forwarded fails the measurement
			}
		})
	}
	return broadcast{
		write: func(_ context.Context, writer int, key, value string) error {
			writers.Store(key, writer)
			return deliver(writer, writer, []byte(key+value))
		},
		updatesIn: func([]byte) (int, error) { return 1, nil },
	}, nil
}
