//go:build long || race

package blob_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	smallBlob = 1000
	smallFile = smallBlob + sha256.Size
)

// BenchmarkFetch reads a blob of 64 MiB from another node over loopback sockets, which includes
// verifying and storing it.
func BenchmarkFetch(b *testing.B) {
	const size = 64 << 20
	ctx := b.Context()
	open := func(n *fixture.Node) *blob.Store {
		s, err := blob.Open(ctx, n.Node, blob.Config{Dir: b.TempDir()})
		fixture.Must(b, err)
		b.Cleanup(func() { _ = s.Close() })
		return s
	}
	seed := fixture.ListenBare(b, "source")
	ref, err := open(seed).Put(ctx, "large", bytes.NewReader(content(1, size)), 1)
	fixture.Must(b, err)

	b.SetBytes(size)
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		n := fixture.ListenBare(b, fmt.Sprint("reader", i), fixture.Join(seed))
		s := open(n)
		gossiptest.Eventually(b, "the reader knows the source", func() bool { return slices.Contains(s.Stores(), "source") })
		b.StartTimer()

		r, err := s.Get(ctx, ref)
		fixture.Must(b, err)
		if got, err := io.Copy(io.Discard, r); err != nil || got != size {
			b.Fatalf("read %d bytes with error %v, want %d", got, err, size)
		}

		b.StopTimer()
		fixture.Must(b, errors.Join(r.Close(), s.Close(), n.Leave(ctx)))
		b.StartTimer()
	}
}

// BenchmarkEvict measures a Put that evicts a tenth of a full store's blobs as surplus. Use -benchtime 1x.
func BenchmarkEvict(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.StopTimer()
			data := content(1, n/10*smallFile-smallBlob) // leaves room for the hash list
			for range b.N {
				s := fullStore(b, n)
				b.StartTimer()
				_, err := s.Put(b.Context(), "large", bytes.NewReader(data), 1)
				b.StopTimer()
				if evicted := n + 1 - s.Status().Blobs; err != nil || evicted != n/10 {
					b.Fatalf("Put evicted %d blobs with error %v, want %d", evicted, err, n/10)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*n/10), "µs/eviction")
		})
	}
}

// fullStore returns a store that n blobs fill. Each is pinned with one copy, and a second store also has it.
func fullStore(b *testing.B, n int) *blob.Store {
	b.Helper()
	configs := []blob.Config{{Dir: b.TempDir(), MaxBytes: int64(n) * smallFile}, {Dir: b.TempDir()}}
	refs := make([]blob.Ref, n)
	for i := range refs {
		var file []byte
		refs[i], file = storedForm(binary.BigEndian.AppendUint64(make([]byte, smallBlob-8), uint64(i)))
		for _, cfg := range configs {
			path := filepath.Join(cfg.Dir, refs[i].String())
			fixture.Must(b, errors.Join(os.WriteFile(path+".data", file, 0o600), os.WriteFile(path+".complete", nil, 0o600)))
		}
	}
	var stores []*blob.Store
	net := memnet.New(memnet.Config{})
	for i, cfg := range configs {
		node := fixture.StartBare(b, net, fmt.Sprint("n", i)).Node
		var pins model.Map[blob.Pin]
		fixture.Must(b, node.Attach(blob.PinsSpace, &pins))
		if i == 0 {
			pinAll(b, &pins, refs)
		}
		gossiptest.Eventually(b, "the node has all pins", func() bool { return pins.Len() >= n })
		fixture.Must(b, node.Detach(blob.PinsSpace))
		cfg.RepairInterval = time.Hour
		s, err := blob.Open(b.Context(), node, cfg)
		fixture.Must(b, err)
		b.Cleanup(func() { _ = s.Close() })
		stores = append(stores, s)
	}
	gossiptest.Eventually(b, "the full store knows the other", func() bool { return len(stores[0].Stores()) == 2 })
	return stores[0]
}

func pinAll(b *testing.B, pins *model.Map[blob.Pin], refs []blob.Ref) {
	b.Helper()
	for batch := range slices.Chunk(refs, 200) {
		fixture.Must(b, pins.Edit(b.Context(), func(e *model.MapEdit[blob.Pin]) (err error) {
			for _, ref := range batch {
				err = errors.Join(err, e.Set(ref.String()[:20], blob.Pin{Ref: ref, Copies: 1}))
			}
			return err
		}))
	}
}
