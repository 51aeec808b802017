package blob_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// One node stores a blob, and another reads a part of it.
func Example() {
	if err := putAndGet(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 19 bytes: jumps
}

func putAndGet(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "blobs")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	network, stores := memnet.New(memnet.Config{}), map[string]*blob.Store{}
	for _, name := range []string{"a", "b"} {
		endpoint, err := network.Join(name)
		if err != nil {
			return err
		}
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: endpoint})
		if err != nil {
			return err
		}
		defer node.Close()
		if stores[name], err = blob.Open(ctx, node, blob.Config{Dir: filepath.Join(dir, name)}); err != nil {
			return err
		}
	}

	ref, err := stores["a"].Put(ctx, "fox", strings.NewReader("the quick fox jumps"), 1)
	if err != nil {
		return err
	}

	r, err := stores["b"].Get(ctx, ref)
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := r.Seek(-5, io.SeekEnd); err != nil {
		return err
	}
	end, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	fmt.Printf("%d bytes: %s\n", ref.Size, end)
	return nil
}
