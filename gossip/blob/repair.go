package blob

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/progress"
)

// maintain periodically replaces lost copies, and deletes unpinned ones.
func (s *Store) maintain() {
	ctx, lacking := s.life.ctx, map[Ref]int{}
	for pause(ctx, s.cfg.RepairInterval) {
		s.dir.checkPresence()
		_ = s.recovery.review(ctx) // it keeps the copies that it could not pin, and tries again
		s.recovery.withdraw(ctx)
		s.collector.expire()
		s.peers.dialer.prune()
		lacking = s.repair(ctx, lacking)
	}
}

// A shortage describes a blob that has too few copies, or has them in too few zones.
type shortage struct {
	pin     namedPin
	holders members
}

// repair counts the copies of all pinned blobs, and adds copies of those that this node holds in whole or in
// part. All holders do this, and ask the same stores. The maps before and lacking give, for each blob with a
// shortage, the number of consecutive counts that found one.
func (s *Store) repair(ctx context.Context, before map[Ref]int) (lacking map[Ref]int) {
	pins, _ := s.pins.byRef()
	census := s.peers.newCensus()
	census.patient = true
	stores := census.members.filter(isStore)
	if len(pins) > 0 && s.peers.isHidden(ctx) {
		stores = stores.filter(isOther)
	}
	var due []shortage
	lacking = map[Ref]int{}
	short := 0
	zones := stores.zones()
	for ref, pin := range pins {
		holders := census.holders(ctx, stores.rank(ref), ref, pin.Copies)
		if len(holders) < pin.Copies {
			short++
		} else if holders.zones() >= min(pin.Copies, zones) {
			continue
		}
		lacking[ref] = before[ref] + 1
		if before[ref] > 0 {
			due = append(due, shortage{pin, holders})
		}
	}
	s.setUnderreplicated(short) // before the transfers, which may take long
	slices.SortFunc(due, func(a, b shortage) int { return cmp.Compare(len(a.holders), len(b.holders)) })
	var mu sync.Mutex // guards short and lacking
	forEachShortage(due, func(d shortage) {
		ref, name := d.pin.Ref, d.pin.label()
		placed, failed := s.addCopies(ctx, census, stores, d)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case len(d.holders) == d.pin.Copies || ctx.Err() != nil: // only a zone was missing
		case len(placed) == d.pin.Copies:
			short--
			s.setUnderreplicated(short)
			delete(lacking, ref)
			s.cfg.Logger.Info("blob: restored the number of copies", "pin", name, "blob", ref.String(), "copies", d.pin.Copies)
		case !s.pins.holds(d.pin.name, ref): // no store is to blame
		case before[ref] == 1 && (failed != nil || s.Has(ref)):
			s.cfg.Logger.Warn("blob: too few copies", "pin", name, "blob", ref.String(), "missing", d.pin.Copies-len(placed), "error", failed)
		}
	})
	for _, l := range s.dir.list() {
		if _, ok := pins[l.ref]; ok && (l.damaged || l.unreadable) {
			_ = s.completeCopy(ctx, l.ref) // the next count reports a shortage, if there is one
		}
	}
	return lacking
}

// maxSmallBlob is the size up to which the round trips of a transfer usually take longer than sending the data.
const maxSmallBlob = 64 << 10

// forEachShortage calls f for each shortage, and waits for the calls. The calls for small blobs run
// concurrently. Large blobs are handled one at a time, because all holders may be sending to the same store.
func forEachShortage(due []shortage, f func(shortage)) {
	slots := make(chan struct{}, maxTransfers)
	var running sync.WaitGroup
	defer running.Wait()
	for _, d := range due {
		if d.pin.Ref.Size > maxSmallBlob {
			f(d)
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			f(d)
			<-slots
		})
	}
}

// addCopies tries to end a shortage, starting with this node's copy if that is partial. It returns the holders.
func (s *Store) addCopies(ctx context.Context, census *census, stores members, d shortage) (placed members, failed failures) {
	ref, holders := d.pin.Ref, d.holders
	switch l, ok := s.dir.lookup(ref); {
	case !ok && len(holders) == 0:
		return nil, failures{ErrUnavailable}
	case !ok:
		return holders, nil
	case !l.complete:
		if err := s.completeCopy(ctx, ref); err != nil {
			failed.add("this node", err)
			return holders, failed // the holders of complete copies continue
		}
		holders = holders.then(stores.filter(func(m member) bool { return m.self }))
	}
	return holders.then(stores.rank(ref)).place(ctx, d.pin.Copies, func(m member) error {
		switch {
		case m.self || holders.has(m):
			return nil
		case !s.pins.holds(d.pin.name, ref):
			return errUnpinned
		}
		return withoutRetry(census.store(ctx, m, d.pin.request(opStore))) // a later repair continues the copy
	})
}

// completeCopy fetches the chunks that this node's copy lacks.
func (s *Store) completeCopy(ctx context.Context, ref Ref) error {
	// Another call may be filling the copy, and may wait for a holder indefinitely.
	ctx, watchdog := progress.WithTimeout(ctx, idleTimeout, ErrUnavailable)
	defer watchdog.Stop()
	from := s.newDownload(ref)
	defer from.close()
	return s.copier.withComplete(ctx, ref, from, func() error { return nil })
}

func (s *Store) setUnderreplicated(n int) { parts.Of(s.node).Underreplicated().Store(int64(n)) }
