// Command secretfile keeps a blob secret. It encrypts the blob with age, and puts the key next to the
// blob's reference in a sealed value.
//
//	echo 'the launch is on Friday' | go run ./examples/secretfile
//
// It runs three nodes in one process. The writer stores the standard input, the keeper has a copy that
// it cannot read, and the reader writes the plain text to the standard output. The pattern is in vault.go.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
)

func main() {
	if len(os.Args) > 1 {
		fmt.Fprintln(os.Stderr, "usage: secretfile <FILE; it stores FILE encrypted on one node, and prints it from another")
		os.Exit(2)
	}
	dir, err := os.MkdirTemp("", "secretfile")
	if err == nil {
		err = errors.Join(run(context.Background(), dir, os.Stdin, os.Stdout), os.RemoveAll(dir))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "secretfile:", err)
		os.Exit(1)
	}
}

// run copies in to out through a cluster that keeps its data in dir.
func run(ctx context.Context, dir string, in io.Reader, out io.Writer) error {
	key := make([]byte, 32) // a real program loads it from a file or a secret manager
	_, _ = rand.Read(key)   // it cannot fail
	keys, err := sealed.NewKeyring(key)
	if err != nil {
		return err
	}
	writer, err := start(ctx, dir, "writer", keys)
	if err != nil {
		return err
	}
	defer writer.close()
	keeper, err := start(ctx, dir, "keeper", nil, writer.node.Status().Addr)
	if err != nil {
		return err
	}
	defer keeper.close()
	for len(writer.vault.store.Stores()) < 2 && ctx.Err() == nil { // until the writer has heard of the keeper's store
		time.Sleep(10 * time.Millisecond)
	}
	if err := writer.vault.put(ctx, "plans", in, 2); err != nil {
		return err
	}

	reader, err := start(ctx, dir, "reader", keys, writer.node.Status().Addr)
	if err != nil {
		return err
	}
	defer reader.close()
	return reader.vault.get(ctx, "plans", out)
}

// A member is a node with its vault.
type member struct {
	node  *gossip.Node
	vault vault
}

// start starts a member, and waits until it has caught up. Without keys, it can only keep copies.
func start(ctx context.Context, dir, name string, keys *sealed.Keyring, seeds ...string) (m member, err error) {
	m.node, err = gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0", Join: seeds, Dir: filepath.Join(dir, name, "node")})
	if err != nil {
		return m, err
	}
	if keys != nil {
		m.vault.files, err = sealed.Attach[secretFile](m.node, "secret-files", keys, nil)
	} else {
		err = sealed.Relay(m.node, "secret-files")
	}
	if err == nil {
		m.vault.store, err = blob.Open(ctx, m.node, blob.Config{Dir: filepath.Join(dir, name, "blobs")})
	}
	if err != nil {
		return m, errors.Join(err, m.node.Close())
	}
	return m, nil
}

func (m member) close() { _ = m.node.Close() }
