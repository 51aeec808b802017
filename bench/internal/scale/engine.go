package scale

import (
	"fmt"
	"math/rand"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/slots"
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startTime is the virtual time at which a simulation starts.
var startTime = time.UnixMilli(1_750_000_000_000)

// newEngine returns the engine of the i-th node in a cluster. The nodes' epochs are one second
// apart. meshLimit is the value of engine.Config.Mesh.
func newEngine(now time.Time, i, nodes int, digest digestKind, meshLimit int) (*engine.Engine, error) {
	cfg := engine.Config{
		Self:    clock.Replica{Node: fmt.Sprintf("node-%05d", i), Epoch: uint64(now.UnixMilli() - 1000*int64(nodes-i))},
		Cluster: cluster.Name, Codec: wire.New(cluster.Name), Rand: rand.New(rand.NewSource(int64(i))),
		Window: 1 << 20, Collect: true, Flow: noThrottle{}, MaxPeers: nodes, Mesh: meshLimit,
	}
	if digest == vectorDigest {
		cfg.Sketches.From = -1
	}
	e, err := engine.New(now, cfg)
	if err != nil {
		return nil, err
	}
	return e, e.Attach(slots.Space, slots.New())
}

// addPeer reports a live member to an engine, as the membership protocol would.
func addPeer(e *engine.Engine, now time.Time, name string) {
	e.SetPeer(now, name, engine.PeerAlive)
	e.SetFormat(name, message.Formats-1)
}

// drafts returns the write that all simulated nodes make: 100 bytes, always to the same key.
func drafts() []model.Draft { return []model.Draft{{Key: []byte{0}, Value: make([]byte, 100)}} }

// noThrottle adds realistic flow control fields to messages, but never limits writes.
type noThrottle struct{}

// Rates implements engine.Flow.
func (noThrottle) Rates(time.Time) engine.Rates {
	return engine.Rates{Desired: 1, Maximum: 1000, Capacity: 1_000_000}
}

// Exchanged implements engine.Flow.
func (noThrottle) Exchanged(time.Time, engine.Exchanged) {}
