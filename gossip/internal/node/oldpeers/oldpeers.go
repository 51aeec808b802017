// Package oldpeers reports the members whose release is too old, and tells them so.
//
// The refusal itself needs no state, because the decoder rejects every message of such a release.
// The member stays in the engine, like one that never answers. So it keeps its vote, tombstones
// wait for it, and no sync, confirmation, or handoff succeeds on its account.
package oldpeers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/release"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

const (
	// noticeInterval is the shortest time between two notices to one member.
	noticeInterval = time.Second
	// maxProblems limits the number of members that Problems names.
	maxProblems = 10
)

// A Tracker knows which members of a transport run a refused release. It is safe for concurrent
// use.
type Tracker struct {
	transport transport.Transport
	self      string

	hasSenders atomic.Bool // senders may have entries
	mu         sync.Mutex
	// senders holds the members whose latest message was refused, with the time of the latest
	// notice to each. Not every transport announces releases.
	senders map[string]time.Time
}

// New returns a tracker for the node with the given name.
func New(t transport.Transport, self string) *Tracker {
	return &Tracker{transport: t, self: self, senders: map[string]time.Time{}}
}

// sendNotice makes an old member log why it is refused. The message's cluster name is the
// explanation, because that is the only text that such a node quotes when it drops a message.
func sendNotice(t transport.Transport, self, member string) error {
	text := fmt.Sprintf("this node's release is too old for %s; %s; refused by %s", release.Current, release.Advice, self)
	codec := wire.New(text[:min(len(text), message.MaxName)])
	return t.Send(member, transport.Datagram, codec.Encode(&message.Message{Kind: message.Syn, From: clock.Replica{Node: self}}))
}

// CheckStart returns an error if the transport has found peers, and all of them are too old. The
// node would otherwise accept writes that it cannot replicate. One old member must not keep the
// others from starting.
func CheckStart(t transport.Transport, self string) error {
	members, _ := t.Members()
	peers := slices.DeleteFunc(members, func(m transport.Member) bool { return m.Self || !m.Live() })
	isSupported := func(m transport.Member) bool { return !release.IsRefused(m.Release) }
	if len(peers) == 0 || slices.ContainsFunc(peers, isSupported) {
		return nil
	}

	// Without a notice, the peers would only see a node that fails at once.
	for _, m := range peers {
		_ = sendNotice(t, self, m.Name)
	}
	return fmt.Errorf("gossip: start: %s", describe(peers[0].Name, peers[0].Release))
}

// NoteRefused records that the decoder has refused a message of a node, and sends it a notice.
func (t *Tracker) NoteRefused(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := time.Now()
	if now.Sub(t.senders[name]) < noticeInterval {
		return
	}
	// The send fails for a node that is not a member. Otherwise, the next message brings a retry.
	if sendNotice(t.transport, t.self, name) == nil {
		t.senders[name] = now
		t.hasSenders.Store(true)
	}
}

// sendersAmong forgets the refused senders that are no longer members, and returns the others.
func (t *Tracker) sendersAmong(members []transport.Member) map[string]time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()

	maps.DeleteFunc(t.senders, func(name string, _ time.Time) bool {
		return !slices.ContainsFunc(members, func(m transport.Member) bool { return m.Name == name })
	})
	t.hasSenders.Store(len(t.senders) > 0)
	return maps.Clone(t.senders)
}

// NoteAccepted records that a node has sent a message of a supported release.
func (t *Tracker) NoteAccepted(name string) {
	if !t.hasSenders.Load() {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.senders, name)
	t.hasSenders.Store(len(t.senders) > 0)
}

// Problems describes the live members that are too old, in the order of their names.
func (t *Tracker) Problems() (problems []transport.Problem) {
	members, _ := t.transport.Members()
	senders := t.sendersAmong(members)

	for _, m := range members {
		_, wasRefused := senders[m.Name]
		isOld := release.IsRefused(m.Release) || (m.Release == "" && wasRefused)
		if isOld && m.Live() {
			runs := cmp.Or(m.Release, release.Refused)
			problems = append(problems, transport.Problem{Kind: transport.ProblemRelease, Addr: m.Addr, Text: describe(m.Name, runs)})
		}
	}

	slices.SortFunc(problems, func(a, b transport.Problem) int { return strings.Compare(a.Text, b.Text) })
	return problems[:min(len(problems), maxProblems)]
}

func describe(member, runs string) string {
	return fmt.Sprintf("member %q runs release %s; %s", member, runs, release.Advice)
}
