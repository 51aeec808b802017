package swim

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	parallelDials = 8
	slowDial      = 250 * time.Millisecond // a slower dial no longer delays others
	redials       = 2                      // addresses per RedialInterval
	// maxSeedResyncs is about how many of the nodes that start together contact their seed again.
	// The seed knows them all, but has to send the whole list to each one.
	maxSeedResyncs = 100
)

// first makes the first attempt to join. It returns when a seed has answered and either this node
// has a peer or hasConflict reports true, when all seeds have failed, or when time is up. The rest
// of the attempt continues in the background.
func (t *Transport) firstJoin(ctx context.Context) error {
	if len(t.cfg.Join) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.JoinTimeout)
	defer cancel()
	answered := make(chan struct{}, 1)
	finished := make(chan struct{})
	t.wg.Go(func() {
		defer close(finished)
		t.trySeeds(func() {
			select {
			case answered <- struct{}{}:
			default: // a signal is already pending
			}
		})
	})
	for waiting := true; waiting; {
		select {
		case <-answered:
			waiting = t.roster.isAlone() && len(t.claims) == 0
		case <-finished:
			waiting = false
		case <-ctx.Done():
			waiting = false
		}
	}
	select {
	case c := <-t.claims:
		if t.mustYield(c) {
			return ErrNameTaken
		}
	default:
	}
	return nil
}

// run keeps this node in the cluster until the transport stops. While the node is alone, or listed
// at an address that is not its own, it retries with backoff. Otherwise it occasionally dials
// missing seeds and failed members, so that the sides of a long partition find each other.
//
// A node that has just joined also exchanges member lists with a peer a few times, with backoff,
// because gossip alone misses some nodes when many start at once.
func (t *Transport) rejoin() {
	backoff, isolated := t.cfg.JoinInterval, true
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	for {
		was := isolated
		isolated = t.roster.isAlone() || t.unlisted.Load()
		if isolated != was {
			backoff = t.cfg.JoinInterval
		}
		maxBackoff := t.cfg.RedialInterval
		switch {
		case t.roster.isAlone():
			maxBackoff = t.cfg.JoinMax
		case isolated: // peers probe the old address, and soon declare it failed
			maxBackoff = 2 * t.cfg.JoinInterval
		}
		recent := !isolated && backoff < maxBackoff
		timer.Reset(jitter(min(backoff, maxBackoff)))
		backoff = min(2*backoff, maxBackoff)
		select {
		case <-timer.C:
		case <-t.alone:
			continue
		case <-t.ctx.Done():
			return
		}
		t.redial(recent)
	}
}

// redial makes one attempt to reach missing seeds and failed members. If this node joined recently,
// it also contacts a live peer, which may know of more members.
func (t *Transport) redial(recent bool) {
	failed := shuffled(t.roster.failed())
	live, _ := t.roster.counts()
	if live == 0 {
		var wg sync.WaitGroup
		wg.Go(func() { t.pushPullAll(failed[:min(len(failed), redials)], nil) })
		t.trySeeds(nil)
		wg.Wait()
		return
	}
	t.recordJoined()
	if t.unlisted.Load() {
		t.pushPullAll(sample(t.roster.present(), redials), nil)
	}
	var informed []contact
	missing := failed
	for _, c := range t.contacts() {
		switch {
		case !t.roster.isPresent(c.addr):
			missing = append(missing, c)
		case rand.IntN(live) < maxSeedResyncs:
			informed = []contact{c}
		}
	}
	missing = slices.DeleteFunc(missing, func(c contact) bool { return t.roster.isPresent(c.addr) })
	targets := sample(missing, redials)
	if recent {
		if informed == nil {
			informed = t.roster.present()
		}
		targets = append(targets, sample(informed, 1)...)
	}
	t.pushPullAll(targets, nil)
}

// pushPullAll exchanges member lists with all targets, and returns when all have answered or
// failed. It calls done, if not nil, with each result. It limits concurrency, but slow dials do not
// count toward the limit.
func (t *Transport) pushPullAll(targets []contact, done func(c contact, err error)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, parallelDials)
	for _, c := range targets {
		slots <- struct{}{}
		release := sync.OnceFunc(func() { <-slots })
		slow := time.AfterFunc(slowDial, release)
		wg.Go(func() {
			defer release()
			defer slow.Stop()
			if t.ctx.Err() != nil {
				return
			}
			gone := t.listedGone.Load()
			err := t.pushPull(c.String())
			// If either side listed the other as failed or left, the first exchange provokes a
			// refutation, and a second one delivers it.
			if err == nil && (t.listedGone.Load() != gone || !t.roster.isPresent(c.addr)) {
				_ = t.pushPull(c.String())
			}
			if done != nil {
				done(c, err)
			}
		})
	}
	wg.Wait()
}

// pushPull exchanges member lists with the node at addr.
func (t *Transport) pushPull(addr string) error {
	_, err := t.list.Load().Join([]string{addr})
	if err != nil {
		t.count.inc(joinsFailed)
		t.log.Debug("swim: join failed", "addr", addr, "err", err)
	}
	return err
}

// jitter returns a random duration between 0.5 and 1.5 times d, so that nodes that started together
// do not dial together.
func jitter(d time.Duration) time.Duration {
	return d/2 + time.Duration(rand.Int64N(int64(d)+1))
}

// sample returns up to n random contacts. It reorders a.
func sample(a []contact, n int) []contact { return shuffled(a)[:min(len(a), n)] }

func shuffled(a []contact) []contact {
	rand.Shuffle(len(a), func(i, j int) { a[i], a[j] = a[j], a[i] })
	return a
}
