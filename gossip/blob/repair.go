package blob

import (
	"context"
	"errors"
	"time"
)

// repairTimeout returns the time for one attempt to add copies of a blob, so that a node with a hung disk
// cannot stop all repairs. The next attempt verifies the chunks that have arrived, and then continues.
func repairTimeout(ref Ref) time.Duration {
	return time.Minute + time.Duration(ref.chunks())*time.Second
}

// maintain periodically replaces lost copies, and deletes unpinned ones.
func (s *Store) maintain() {
	short := map[Ref]int{}
	for pause(s.life.ctx, s.cfg.RepairInterval) {
		s.collector.expire()
		short = s.repair(s.life.ctx, short)
		s.short.Store(int64(len(short)))
	}
}

// repair counts the copies of the pinned blobs that this node holds in whole or in part, and adds the
// missing copies. All holders do this, and ask the same stores. The maps before and short give, for each
// underreplicated blob, the number of consecutive counts that found too few copies.
func (s *Store) repair(ctx context.Context, before map[Ref]int) (short map[Ref]int) {
	pins, census, short := s.pins.byRef(), s.peers.newCensus(), map[Ref]int{}
	for _, l := range s.dir.list() {
		pin, ok := pins[l.ref]
		if !ok {
			continue
		}
		want := pin.Copies
		if l.complete {
			want--
		}
		stores, _ := s.peers.ranked(l.ref)
		holders, rest := census.find(ctx, stores, l.ref, want)
		if want -= len(holders); want == 0 {
			continue
		}
		if short[l.ref] = before[l.ref] + 1; before[l.ref] == 0 {
			continue
		}
		switch got, failed := s.addCopies(ctx, pin, !l.complete, rest, want); {
		case got == want:
			delete(short, l.ref)
			s.cfg.Logger.Info("blob: restored the number of copies", "pin", pin.name, "blob", l.ref.String(), "copies", pin.Copies)
		case before[l.ref] == 1 && ctx.Err() == nil:
			s.cfg.Logger.Warn("blob: too few copies", "pin", pin.name, "blob", l.ref.String(), "missing", want-got, "error", failed)
		}
	}
	return short
}

// addCopies tries to add want copies of a blob, starting with this node's if that is partial.
func (s *Store) addCopies(ctx context.Context, pin namedPin, isPartial bool, nodes []string, want int) (got int, failed failures) {
	ctx, cancel := context.WithTimeout(ctx, repairTimeout(pin.Ref))
	defer cancel()
	if isPartial {
		from := s.newDownload(pin.Ref)
		defer from.close()
		if err := s.copier.withComplete(ctx, pin.Ref, from, func() error { return nil }); err == nil {
			got++
		} else if failed.add("this node", err); errors.Is(err, ErrUnavailable) {
			return 0, failed // no other node could complete a copy either
		}
	}
	more, others := s.place(ctx, nodes, want-got, pin)
	return got + more, append(failed, others...)
}
