package swim

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Seeds that restart together know only each other, so the running members must find them before they conclude
// that the whole cluster is new. This file retries lost seeds much more often than joiner.run does. One member
// that gets through is enough, so only a few of them dial in each round.

const (
	// roundsPerRedial is the number of rounds in one Config.RedialInterval.
	roundsPerRedial = 30
	// dialersPerRound is about how many members of a cluster dial in one round.
	dialersPerRound = 4
	// relaxedRounds is the number of rounds per attempt while another seed answers. A restarted seed usually
	// joins through that one.
	relaxedRounds = 4
	// doubtPeriod is how long seeds are retried after a sign that a peer has failed or left.
	doubtPeriod = 5 * time.Second
)

// seedInterval returns the time between two rounds.
func (j *joiner) seedInterval() time.Duration {
	return max(j.redialInterval/roundsPerRedial, j.minBackoff)
}

// watchSeeds retries lost seeds until the transport stops. A node that has never had a peer keeps its backoff,
// because such nodes cannot share the work.
func (j *joiner) watchSeeds(rounds <-chan time.Time) {
	search := j.seeds.search
	for round := 0; ; round++ {
		select {
		case <-rounds:
		case <-j.ctx.Done():
			return
		}
		live, _ := j.roster.Counts()
		hasJoined := live > 0 || search.hasLostPeer()
		hasTurn := hasJoined && rand.IntN(live+1) < dialersPerRound
		switch {
		case search.hasDoubts(): // only a few members notice that a seed is silent, so they do not wait for a turn
			search.retryLost()
		case !hasTurn:
		case round%relaxedRounds == 0, !search.reachesSeed():
			search.retryLost()
		}
	}
}

// peerSilent is called when a probe or a dial of a peer fails. If the peer is a seed, it may restart before its
// failure is detected, and the new process ignores what is sent to the old one.
func (j *joiner) peerSilent(name string) {
	p, ok := j.roster.Find(name)
	isDialable := len(p.Details.Relays) == 0
	if ok && p.State <= transport.Suspect && isDialable {
		j.seeds.search.recordLoss()
		j.seeds.search.doubt(p.Addr)
	}
}

// doubt records that the live member at an address did not answer.
func (s *search) doubt(a netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.addrs[a]; at != nil {
		at.doubtedAt = time.Now()
		s.doubtedAt = at.doubtedAt
	}
}

// hasDoubts reports whether a seed that is a live member has recently failed to answer.
func (s *search) hasDoubts() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.doubtedAt) < doubtPeriod
}

// recordLoss records that a peer is silent, has failed, or has left.
func (s *search) recordLoss() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lostPeerAt = time.Now()
}

// hasLostPeer reports whether recordLoss has been called.
func (s *search) hasLostPeer() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.lostPeerAt.IsZero()
}

// reachesSeed reports whether a seed is a member, or answered its latest exchange and is not lost.
func (s *search) reachesSeed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range s.addrs {
		if s.hasAnswered(at) && !s.isLost(at) {
			return true
		}
	}
	return false
}

// isLost reports whether an address may lead to a process that does not know this cluster. The caller holds s.mu.
func (s *search) isLost(at *seedAddr) bool {
	switch {
	case at.own:
		return false
	case s.env.isLive(at.addr):
		hasAnsweredSince := at.latest.answered && at.latestAt.After(at.doubtedAt)
		return time.Since(at.doubtedAt) < doubtPeriod && !hasAnsweredSince
	case at.latest.foreign: // it would reject each attempt, and count it as a fault
		return at.latestAt.Before(s.lostPeerAt)
	case at.latest.answered, at.latest.self:
		// The address may be an alias of any peer, and a peer that is leaving still answers for a moment.
		return at.latestAt.Before(s.lostPeerAt.Add(doubtPeriod))
	}
	return true
}

// retryLost starts an attempt for a few of the lost seeds. It never calls Config.Discover, whose source may
// limit the rate of requests.
func (s *search) retryLost() {
	s.mu.Lock()
	defer s.mu.Unlock()
	lost := slices.DeleteFunc(flatten(s.seeds...), func(n *seedName) bool { return !s.needsRetry(n) })
	a := &attempt{scope: lostAddrs, picked: map[*seedName]bool{}, spare: redials}
	for _, n := range sample(lost, redials) {
		a.picked[n] = true
		s.visit(newPass(a), n)
	}
}

// needsRetry reports whether a name is a host with a lost address, or an SRV name whose targets are all lost.
// The caller holds s.mu.
func (s *search) needsRetry(n *seedName) bool {
	isFound := func(host *seedName) bool {
		return s.isCovered(host, func(at *seedAddr) bool { return !s.isLost(at) })
	}
	if n.list == nil {
		return !isFound(n)
	}
	return n.text != discoverSeed && !slices.ContainsFunc(n.names, isFound)
}
