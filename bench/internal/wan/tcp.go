package wan

import (
	"context"
	"fmt"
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

// startMesh starts the baseline for a broadcast: every node has a connection to every other one, and
// a writer sends the key and the value over each.
func startMesh(w *world, names []string, arrived func(node int, key string)) (broadcast, error) {
	ends := make([]*memnet.Endpoint, len(names))
	for i, name := range names {
		end, err := w.join(name)
		if err != nil {
			return broadcast{}, err
		}
		end.Link(names[:i])
		ends[i] = end
		w.others.Go(func() {
			for p := range end.Receive() {
				arrived(i, string(p.Bytes[:keySize]))
			}
		})
	}
	return broadcast{
		write: func(_ context.Context, writer int, key, value string) error {
			arrived(writer, key)
			for i, name := range names {
				if i == writer {
					continue
				}
				if err := ends[writer].Send(name, transport.Stream, []byte(key+value)); err != nil {
					return fmt.Errorf("plain TCP: %w", err)
				}
			}
			return nil
		},
		updatesIn: func([]byte) (int, error) { return 1, nil },
	}, nil
}
