package gossip

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/proof"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// moreSignature is how much longer a signature may be than the first one: those of some algorithms
// differ by a few bytes.
const moreSignature = 8

// authorOf returns what proves the writes of a node; nil if it does not sign. The error says that its
// signatures are good for nothing.
func authorOf(cfg Config) (*proof.Author, error) {
	if cfg.Sign == nil {
		return nil, nil
	}
	test := []byte("scuttlebutt test " + cfg.Cluster)
	signature := cfg.Sign(test)
	if len(signature) == 0 {
		return nil, errors.New("gossip: Config.Sign: returned no signature; check that the signing key is loaded")
	}
	if cfg.Verify != nil {
		if err := cfg.Verify(signerOf(cfg.Name), test, signature); err != nil {
			return nil, fmt.Errorf("gossip: Config.Verify rejects the signatures that Config.Sign makes for %q: %w", cfg.Name, err)
		}
	}
	return &proof.Author{
		Cluster: cfg.Cluster, Node: cfg.Name, Sign: cfg.Sign, Signature: len(signature) + moreSignature, Salt: new(salt).now, Guard: new(sync.Mutex),
	}, nil
}

// saltLasts is how long a salt is used. In so little time nobody who has learnt it finds two values with one hash.
const saltLasts = 10 * time.Millisecond

// salt is a random number that changes. It is safe for concurrent use.
type salt struct {
	mu    sync.Mutex
	value uint64
	since time.Time
}

func (s *salt) now() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); now.Sub(s.since) >= saltLasts {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		s.value, s.since = binary.LittleEndian.Uint64(b[:]), now
	}
	return s.value
}

// signerOf returns under which name a node's key is known: one that hands over what a replaced node has
// written signs with that one's key.
func signerOf(node string) string { return strings.TrimSuffix(node, replacedSuffix) }

// verifier refuses updates that lack their author's signature. It is used by one goroutine.
type verifier struct {
	node   *Node
	reader *proof.Reader
	made   time.Time       // when reader was created
	from   clock.Timestamp // updates since then must be signed
	bad    []clock.Dot     // of the present message
}

// newVerifier returns the verifier of a node; nil if it takes all updates.
func newVerifier(n *Node) *verifier {
	if n.cfg.Verify == nil {
		return nil
	}
	v := &verifier{node: n}
	if !n.cfg.SignedFrom.IsZero() {
		v.from = clock.TimestampOf(n.cfg.SignedFrom)
	}
	return v
}

// readerLifetime is how long a verifier keeps a proof.Reader. A reader remembers the signatures that
// it has accepted, and would go on accepting them after their key was removed.
const readerLifetime = 5 * time.Second

func (v *verifier) verify(node string, message, signature []byte) error {
	return v.node.cfg.Verify(signerOf(node), message, signature)
}

// sift takes out of a message what is not proved.
func (v *verifier) sift(m *engine.Message) {
	if v == nil {
		return
	}
	if time.Since(v.made) > readerLifetime {
		v.reader, v.made = proof.NewReader(v.node.cfg.Cluster, v.verify), time.Now()
	}
	defer v.report()
	v.reader.Sift(m, func(u *model.Update, why error) bool {
		if errors.Is(why, proof.ErrNone) && u.Time < v.from {
			return false
		}
		v.refuse(m.From.Node, u, why)
		return true
	})
}

// report tells the engine what was refused of a message.
func (v *verifier) report() {
	if len(v.bad) == 0 {
		return
	}
	_ = v.node.do(func(time.Time) (out engine.Output, err error) { // the only error is ErrClosed
		for _, d := range v.bad {
			v.node.engine.Refused(d)
		}
		return out, nil
	})
	v.bad = v.bad[:0]
}

// refuse counts and logs an update that was refused.
func (v *verifier) refuse(peer string, u *model.Update, err error) {
	v.bad = append(v.bad, u.Dot)
	reason := "forged"
	if errors.Is(err, proof.ErrNone) {
		reason, err = "unsigned", fmt.Errorf("%w: %s", err, whyUnsigned(peer, u.Replica.Node))
	}
	v.node.refusals.add(peer, reason)
	v.node.lines.Limited("update "+reason, slog.LevelWarn, "update refused", "reason", reason, "from", peer, "author", u.Replica.Node, "space", u.Space, "error", err)
}

// whyUnsigned says what may be the reason that a peer sends updates of an author without signatures.
func whyUnsigned(peer, author string) string {
	if signerOf(peer) == signerOf(author) {
		return "set Config.Sign on its author"
	}
	return "it was written before its author had Config.Sign, or comes from another cluster's backup; set Config.SignedFrom to accept it"
}

var descRefusedUpdates = desc("refused_updates_total", "Updates rejected for a missing or invalid signature, by the peer that sent them and the reason.", "peer", "reason")

// refusal is for what an update of whom was refused.
type refusal struct{ peer, reason string }

// refusals counts updates that were refused. The zero value has none.
type refusals struct {
	mu    sync.Mutex
	count map[refusal]uint64
}

// refusersMost is how many peers are counted apart: names come from the network.
const refusersMost = 1000

func (r *refusals) add(peer, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	of := refusal{peer, reason}
	if _, ok := r.count[of]; !ok && len(r.count) >= refusersMost {
		of.peer = ""
	}
	if r.count == nil {
		r.count = map[refusal]uint64{}
	}
	r.count[of]++
}

func (r *refusals) collect(count func(*prometheus.Desc, uint64, ...string)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, reason := range []string{"forged", "unsigned"} {
		if of := (refusal{"", reason}); r.count[of] == 0 {
			count(descRefusedUpdates, 0, of.peer, of.reason)
		}
	}
	for of, n := range r.count {
		count(descRefusedUpdates, n, of.peer, of.reason)
	}
}

// proveAll returns records with proofs of what the node has written: another node may be made of them.
func proveAll(n *Node, records []byte) ([]byte, error) {
	author := n.author
	if author == nil {
		return records, nil
	}
	var encoder record.Encoder
	var proved []byte
	err := record.Decode(records, func(c *record.Changes) error {
		var own []*model.Update
		for _, u := range c.Came {
			if u.ProofSize() == 0 && author.Proves(u) {
				own = append(own, u)
			}
		}
		author.ProveEach(own)
		proved = encoder.Append(proved, c)
		return nil
	})
	return proved, err
}
