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
	seedAnswers = 100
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
		t.seek(func() {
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
		if t.judge(c) {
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
	pause, lonely := t.cfg.JoinInterval, true
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	for {
		was := lonely
		lonely = t.roster.isAlone() || t.unlisted.Load()
		if lonely != was {
			pause = t.cfg.JoinInterval
		}
		longest := t.cfg.RedialInterval
		switch {
		case t.roster.isAlone():
			longest = t.cfg.JoinMax
		case lonely: // peers probe the old address, and soon declare it failed
			longest = 2 * t.cfg.JoinInterval
		}
		young := !lonely && pause < longest
		timer.Reset(jitter(min(pause, longest)))
		pause = min(2*pause, longest)
		select {
		case <-timer.C:
		case <-t.alone:
			continue
		case <-t.ctx.Done():
			return
		}
		t.redial(young)
	}
}

// redial makes one attempt to reach missing seeds and failed members. If this node joined recently,
// it also contacts a live peer, which may know of more members.
func (t *Transport) redial(young bool) {
	failed := shuffled(t.roster.failed())
	present, _ := t.roster.counts()
	if present == 0 {
		var wg sync.WaitGroup
		wg.Go(func() { t.dialAll(failed[:min(len(failed), redials)], nil) })
		t.seek(nil)
		wg.Wait()
		return
	}
	t.noteCompany()
	if t.unlisted.Load() {
		t.dialAll(some(t.roster.present(), redials), nil)
	}
	var informed []contact
	missing := failed
	for _, c := range t.seedContacts() {
		switch {
		case !t.roster.isPresent(c.addr):
			missing = append(missing, c)
		case rand.IntN(present) < seedAnswers:
			informed = []contact{c}
		}
	}
	missing = slices.DeleteFunc(missing, func(c contact) bool { return t.roster.isPresent(c.addr) })
	targets := some(missing, redials)
	if young {
		if informed == nil {
			informed = t.roster.present()
		}
		targets = append(targets, some(informed, 1)...)
	}
	t.dialAll(targets, nil)
}

// pushPullAll exchanges member lists with all targets, and returns when all have answered or
// failed. It calls done, if not nil, with each result. It limits concurrency, but slow dials do not
// count toward the limit.
func (t *Transport) dialAll(targets []contact, ended func(c contact, err error)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, parallelDials)
	for _, c := range targets {
		slots <- struct{}{}
		free := sync.OnceFunc(func() { <-slots })
		slow := time.AfterFunc(slowDial, free)
		wg.Go(func() {
			defer free()
			defer slow.Stop()
			if t.ctx.Err() != nil {
				return
			}
			gone := t.listedGone.Load()
			err := t.dial(c.String())
			// If either side listed the other as failed or left, the first exchange provokes a
			// refutation, and a second one delivers it.
			if err == nil && (t.listedGone.Load() != gone || !t.roster.isPresent(c.addr)) {
				_ = t.dial(c.String())
			}
			if ended != nil {
				ended(c, err)
			}
		})
	}
	wg.Wait()
}

// pushPull exchanges member lists with the node at addr.
func (t *Transport) dial(addr string) error {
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
func some(a []contact, n int) []contact { return shuffled(a)[:min(len(a), n)] }

func shuffled(a []contact) []contact {
	rand.Shuffle(len(a), func(i, j int) { a[i], a[j] = a[j], a[i] })
	return a
}
