package sim_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/proof"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var signedSeeds = flag.Int("signed-seeds", 2, "how many seeds the swarm tries with signatures")

// signed is a swarm whose nodes sign what they write, and verify what they get.
type signed struct {
	checked int   // signatures, and updates without one
	err     error // of an update that is as its author wrote it
}

// signatureOf stands for a signature: it is quick, and nobody cheats here.
func signatureOf(node string, message []byte) []byte {
	sum := sha256.Sum256(append([]byte(node), message...))
	return sum[:8]
}

// draw makes the nodes of a cluster sign. Those of earlier releases do not know of that.
func (s *signed) draw(cfg *sim.Config) {
	if s == nil {
		return
	}
	salt, mixed := uint64(0), false
	of, engines := cfg.EngineOf, cfg.Engine
	cfg.EngineOf = func(node string) engine.Config {
		e := engines
		if of != nil {
			e = of(node)
		}
		if mixed = mixed || e.Codec != nil; e.Codec == nil {
			e.Proofs = true
			e.Codec = wire.New("sim").With(&proof.Author{
				Cluster: "sim", Node: node, Signature: 8, Salt: func() uint64 { salt++; return salt },
				Sign: func(message []byte) []byte { return signatureOf(node, message) },
			})
		}
		return e
	}
	r := proof.NewReader("sim", func(node string, message, signature []byte) error {
		s.checked++
		if !bytes.Equal(signature, signatureOf(node, message)) {
			return errors.New("forged")
		}
		return nil
	})
	cfg.Tamper = func(to *sim.Node, m *engine.Message) {
		r.Sift(m, func(u *model.Update, why error) bool {
			s.checked++
			if errors.Is(why, proof.ErrNone) && mixed {
				return false
			}
			isPushed := m.Kind == engine.Push && m.Format == engine.FormatBase // by the test itself: it is refused
			if s.err == nil && !isPushed {
				s.err = fmt.Errorf("%v of format %d of %s to %s: %v in %q: %w", m.Kind, m.Format, m.From.Node, to.Name(), u.Dot, u.Space, why)
			}
			return true
		})
	}
}

// Whatever happens to honest nodes, no update of theirs is refused: signatures survive restarts, new lives,
// stores, repairs and resyncs.
func TestSwarmSigned(t *testing.T) {
	t.Parallel()
	eachSeed(t, "signed-seeds", *signedSeeds, func(seed int64, trace io.Writer) (*swarm, error) {
		own := new(signed)
		weak := weakness{signed: own}
		if seed%3 == 0 {
			weak.disk = &disks[seed/3%int64(len(disks))]
		}
		s, err := newSwarm(seed, weak, trace)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(s.run(), own.err); err != nil {
			return nil, err
		}
		if own.checked == 0 {
			return nil, errors.New("nothing was signed")
		}
		return s, nil
	})
}
