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
	slowDial      = 250 * time.Millisecond // what takes longer does not hold others up
	redials       = 2                      // addresses per RedialInterval
	// seedAnswers is how many nodes that start at once ask their seed a second time, about. All
	// have joined by it, so it knows them; but it has to answer each with a list of all.
	seedAnswers = 100
)

// firstJoin makes one attempt to join and waits until a seed has answered, all
// have failed, or time is up; the rest of the attempt then goes on alone.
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
			default: // the last one was not seen yet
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

// rejoin keeps trying seeds while this node is alone, or listed at an address
// that is not its own; otherwise it dials, now and then, seeds and failed members
// that are not in the cluster, so that the sides of a long partition meet again.
// One that has just found the others exchanges lists with one of them a few times,
// after pauses that double: what is told by packets alone misses somebody when many
// start at once.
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
		case lonely: // others look for it where it is not, and soon find that address dead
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

// redial makes one attempt to reach whom this node misses, and one that it has if
// that may know of more.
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

// dialAll exchanges member lists with all targets, calls ended, if it is not nil, for each
// that has answered or failed, and returns when all have. It begins with a few, and goes on
// when one of these has ended or is slow.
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
			// A peer that had us as failed or left, or that we had so, answers with a list that
			// we refute, or refutes ours: the second exchange carries that.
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

// dial exchanges member lists with whoever is at addr.
func (t *Transport) dial(addr string) error {
	_, err := t.list.Load().Join([]string{addr})
	if err != nil {
		t.count.inc(joinsFailed)
		t.log.Debug("swim: join failed", "addr", addr, "err", err)
	}
	return err
}

// jitter spreads d over half of it to one and a half, so that nodes that started
// together do not dial together.
func jitter(d time.Duration) time.Duration {
	return d/2 + time.Duration(rand.Int64N(int64(d)+1))
}

// some returns at most n contacts, at random.
func some(a []contact, n int) []contact { return shuffled(a)[:min(len(a), n)] }

func shuffled(a []contact) []contact {
	rand.Shuffle(len(a), func(i, j int) { a[i], a[j] = a[j], a[i] })
	return a
}
