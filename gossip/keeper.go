package gossip

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/jobs"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/metadata"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// minKeep is the minimum time that a member has to restore its values, even if Config.RemoveAfter is shorter.
const minKeep = time.Minute

// A presenceHandle is a model.Presence or a model.PresenceMap, of any value type.
type presenceHandle interface {
	OnLoss(keep func(u *model.Update, discarded bool) bool) (release func(node string))
}

// A keeper decides how long presence values, tags, and metadata stay visible after other nodes have freed them.
// They stay while their member is present, until it restores or deletes them. A member that has detached the space
// never does so, and a timeout ensures that the nodes eventually agree. Tags and metadata cannot be detached, so they
// have no timeout.
type keeper struct {
	node   *Node
	job    *jobs.Job
	spaces map[*host]*keptSpace // guarded by core.Mu
}

type keptSpace struct {
	release func(node string)
	lostAt  map[string]time.Time // by member: when it last lost a value
}

func newKeeper(n *Node) *keeper {
	k := &keeper{node: n, spaces: map[*host]*keptSpace{}}
	k.job = n.jobs.Add(k.expire)
	return k
}

func (k *keeper) timeout() time.Duration { return max(k.node.cfg.RemoveAfter, minKeep) }

// add registers the model of h, if it is a presence type. Both locks are held.
func (k *keeper) add(h *host) {
	m, ok := h.model.(presenceHandle)
	if !ok {
		return
	}
	k.spaces[h] = &keptSpace{
		release: m.OnLoss(func(u *model.Update, discarded bool) bool { return k.keep(h, u, discarded) }),
		lostAt:  map[string]time.Time{},
	}
	h.OnStanding(func(member string) { k.noteStanding(h, member) })
}

// keep implements the argument of [model.Presence.OnLoss].
func (k *keeper) keep(h *host, u *model.Update, discarded bool) bool {
	member := u.Replica.Node
	if h.attaching || h.detached || member == k.node.cfg.Name || !k.isPresent(member) {
		return false
	}
	// A process never deletes its profile. Its successor does, which matters only if no key tells the two apart.
	mayDelete := h.space != metadata.ProfileSpace || len(u.Key) == 0
	if discarded && !h.rules().IsDiscardedByOthers(u, mayDelete) {
		return false
	}
	k.spaces[h].lostAt[member] = time.Now()
	if h.mayDetach() {
		k.job.RunIn(k.timeout())
	}
	return true
}

func (k *keeper) isPresent(member string) bool {
	return k.node.standings.Of(member, 0) == model.Present
}

// noteStanding releases the values of a member that is gone, or all values if the model was detached.
func (k *keeper) noteStanding(h *host, member string) {
	s := k.spaces[h]
	if s == nil {
		return
	}
	if h.detached {
		for name := range s.lostAt {
			s.end(name)
		}
		delete(k.spaces, h)
	} else if _, ok := s.lostAt[member]; ok && !k.isPresent(member) {
		s.end(member)
	}
}

func (s *keptSpace) end(member string) {
	delete(s.lostAt, member)
	s.release(member)
}

// expire releases the values that were not restored in time.
func (k *keeper) expire() {
	// The only error is ErrClosed.
	_ = k.node.core.Do(func(now time.Time, e *engine.Engine) (engine.Output, error) {
		released := map[string]bool{}
		for h, s := range k.spaces {
			if !h.mayDetach() {
				continue
			}
			for member, lostAt := range s.lostAt {
				switch left := k.timeout() - now.Sub(lostAt); {
				case left > 0:
					k.job.RunIn(left)
				case !e.Clean(): // the restored values may be among the updates that this node lacks
					k.job.RunIn(minKeep)
				default:
					s.end(member)
					released[member] = true
				}
			}
		}
		k.node.notifyStandings(slices.Collect(maps.Keys(released)))
		return engine.Output{}, nil
	})
}

// mayDetach reports whether a member can detach the space.
func (h *host) mayDetach() bool { return !strings.HasPrefix(h.space, core.ReservedPrefix) }
