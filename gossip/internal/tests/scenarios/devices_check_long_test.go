//go:build long

package scenarios

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startChecking starts a server that has collected a delete, so that its streams are checked.
func startChecking(t *testing.T, cfg gossip.Config) *node {
	t.Helper()
	server := startAll(t, nil, cfg, "server")[0]
	fixture.Must(t, server.data.Set(t.Context(), "gone", 1))
	fixture.Must(t, server.data.Delete(t.Context(), "gone"))
	awaitCollection(t, server)
	return server
}

// wantShortVisit polls over a slow line, after one write on the server.
func wantShortVisit(t *testing.T, server, device *node) {
	t.Helper()
	time.Sleep(time.Minute)
	fixture.Must(t, server.data.Set(t.Context(), "news", 1))

	const limit = 4 * time.Second
	line := deviceLine{rtt: 80 * time.Millisecond, rate: 10_000}
	if got := line.poll(t, server, device); got.took > limit {
		t.Errorf("the visit took %v and %d bytes, want at most %v", got.took, got.bytes, limit)
	}
}

func TestVisitWithManySpacesIsShort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := startChecking(t, gossip.Config{})
		device := startOffline(t, "device")
		for i := range 400 {
			var here, there model.Map[int]
			fixture.Must(t, server.Attach(fmt.Sprint(i), &here))
			fixture.Must(t, device.Attach(fmt.Sprint(i), &there))
			fixture.Must(t, here.SetTTL(t.Context(), "key", i, time.Hour))
		}
		mobileLine.poll(t, server, device)

		wantShortVisit(t, server, device)
	})
}

// The device only relays a space, so it keeps the overwritten values until it has trimmed them.
func TestVisitDoesNotWaitForTrim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const keys = 10_000
		server := startChecking(t, gossip.Config{})
		device := startOffline(t, "device")
		var relayed model.Map[int]
		fixture.Must(t, server.Attach("relayed", &relayed))
		for i := range keys {
			fixture.Must(t, relayed.Set(t.Context(), fmt.Sprint(i), i))
		}
		mobileLine.poll(t, server, device)

		for round := range 3 {
			for i := round; i < keys; i += 70 {
				fixture.Must(t, relayed.Set(t.Context(), fmt.Sprint(i), -1))
			}
			wantShortVisit(t, server, device)
		}
	})
}

// A repairDropper is a stream that turns its outgoing repair steps into heartbeats.
type repairDropper struct {
	net.Conn
	codec   *wire.Codec
	frames  uint64
	dropped atomic.Int64
}

// Write relies on Sync to write only whole frames.
func (d *repairDropper) Write(b []byte) (int, error) {
	const headSize = 9 // the kind, the length, and the checksum
	b = bytes.Clone(b)
	rest := bytes.TrimPrefix(b, []byte("scuttlebutt sync 1\n"))
	for ; len(rest) > 0; d.frames++ {
		end := headSize + binary.BigEndian.Uint32(rest[1:])
		head, content := rest[:headSize], rest[headSize:end]
		rest = rest[end:]
		m, err := d.codec.Decode(content)
		if err != nil || m.Repair == nil {
			continue
		}

		head[0] = 'b'
		summed := slices.Concat(binary.BigEndian.AppendUint64(nil, d.frames), head[:5], content)
		binary.BigEndian.PutUint32(head[5:], crc32.Checksum(summed, crc32.MakeTable(crc32.Castagnoli)))
		d.dropped.Add(1)
	}
	return d.Conn.Write(b)
}

// A server of release 0.9 ignores the check of a follower that reconnects within a second.
func TestVisitWithIgnoredCheckIsShort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cfg := gossip.Config{Cluster: "devices"}
		server := startChecking(t, cfg)
		device := startAll(t, nil, cfg, "device")[0]
		following := gossip.SyncConfig{ReadOnly: true}
		fixture.Must(t, mobileLine.sync(t, server, device, following).err)
		fixture.Must(t, server.data.SetTTL(ctx, "news", 1, time.Hour))

		near, far := net.Pipe()
		served := make(chan error, 1)
		go func() { served <- server.Sync(ctx, far, serving) }()
		stream := &repairDropper{Conn: near, codec: wire.New(cfg.Cluster)}
		began := time.Now()
		fixture.Must(t, device.Sync(ctx, stream, following))
		fixture.Must(t, <-served)

		if took := time.Since(began); took > time.Second {
			t.Errorf("the visit took %v, want at most a second", took)
		}
		if stream.dropped.Load() == 0 {
			t.Error("the follower sent no repair step, want at least one")
		}
	})
}
