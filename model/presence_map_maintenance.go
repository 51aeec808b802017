package model

import (
	"context"
	"errors"
	"math"
)

// This file iterates over indexes backward, because removing an item moves the last one into its place.

// tendPages limits how much one call of tend frees, and how much it restores. Those writes may be throttled,
// which delays the maintenance of other spaces. The host calls Tend again for the rest, because the space has changed.
const tendPages = 8

// tend frees the entries of processes that are gone, and restores those that this process has lost. Freeing
// comes first, because it makes room in the quota.
func (t *presenceTable) tend(ctx context.Context) error {
	err := t.free(ctx, t.goneProcesses())
	return errors.Join(err, t.restore(ctx))
}

// goneProcesses returns the processes whose entries this node may have to free. It may list one twice.
func (t *presenceTable) goneProcesses() (gone []*processEntries) {
	examine := func(processes []*processEntries) {
		for _, p := range processes {
			if t.mustFree(nil, p) {
				gone = append(gone, p)
			}
		}
	}
	reader := t.host.RLock()
	examine(t.processesOf(t.host.Self().Node))
	left := t.irregular.Len()
	t.host.RUnlock(reader)
	for left > 0 {
		reader := t.host.RLock()
		left = min(left, t.irregular.Len())
		for end := max(left-maxBatch, 0); left > end; left-- {
			examine(t.irregular.At(uint32(left - 1)).processes)
		}
		t.host.RUnlock(reader)
	}
	return gone
}

// mustFree is like membership.mustFree, but also covers the earlier processes of this node. Their values
// can have the current epoch, if this process has reissued them from its store.
func (t *presenceTable) mustFree(tx *Tx, p *processEntries) bool {
	if self := t.host.Self(); p.process.Node == self.Node {
		return !t.isOwn(p) && p.epoch <= self.Epoch
	}
	return t.members.mustFree(tx, p.process, p.heard)
}

// free deletes the entries of processes. It decides again for each page, because a process may return, or the
// majority be lost.
func (t *presenceTable) free(ctx context.Context, gone []*processEntries) error {
	budget := tendPages * maxBatch
	for _, p := range gone {
		for left := math.MaxInt; left > 0 && budget > 0; {
			start, freed := left, 0
			err := t.host.Write(ctx, true, func(tx *Tx) error {
				t.identify(tx)
				left = 0
				if t.mustFree(tx, p) {
					left = freePage(tx, p, start)
				}
				freed = len(tx.Drafts())
				return nil
			})
			if err != nil {
				return err
			}
			budget -= freed
		}
	}
	return nil
}

// makeRoom frees a page of the hidden entries of an earlier process of this node, if any. A process usually
// sets its entries before Tend has run, and would otherwise find the quota used up by its predecessor.
func (t *presenceTable) makeRoom(tx *Tx) {
	for _, p := range t.processesOf(t.own.Node) {
		if t.mustFree(tx, p) && !p.present {
			freePage(tx, p, math.MaxInt)
			return
		}
	}
}

// freePage frees a page of the entries of p before position start, and returns the start of the next page.
func freePage(tx *Tx, p *processEntries, start int) (next int) {
	mark := []byte(freedMark)
	return visitPage(p.values.At, min(start, p.values.Len()), maxBatch, func(u *Update) {
		tx.Put(Draft{Key: u.Key, Value: mark, Kind: Tombstone})
	})
}

// restore writes the lost values and deletes again. After an error it tries smaller pages, to fill what is left of a quota.
func (t *presenceTable) restore(ctx context.Context) error {
	reader := t.host.RLock()
	left := t.lost.Len()
	t.host.RUnlock(reader)
	pages := 0
	for size := min(left, maxBatch); left > 0 && pages < tendPages; {
		next, wrote := 0, false
		err := t.host.Write(ctx, true, func(tx *Tx) error {
			next = visitPage(t.lost.At, min(left, t.lost.Len()), size, func(u *Update) {
				if !t.isFreedBySuccessor(u) {
					tx.Put(Draft{Key: u.Key, Value: u.Value, Kind: u.Kind})
				}
			})
			wrote = len(tx.Drafts()) > 0
			return nil
		})
		switch {
		case err == nil:
			left = next
			if wrote {
				pages++
			}
		case size > 1:
			size /= 2
		default:
			return err
		}
	}
	return nil
}

// isFreedBySuccessor reports whether a later incarnation of this node has freed u. That incarnation would free
// it again, so u is not restored unless this process takes a later epoch.
func (t *presenceTable) isFreedBySuccessor(u *Update) bool {
	self := t.host.Self()
	winner := t.retained.Get(keyOf(u))
	return winner != nil && winner.Replica.Node == self.Node && winner.Replica.Epoch > self.Epoch
}

// visitPage visits up to size updates before position start, and returns the start of the next page.
func visitPage(at func(pos uint32) *Update, start, size int, visit func(*Update)) (next int) {
	end := max(start-size, 0)
	bytes := 0
	for next = start; next > end && bytes < maxPageBytes; next-- {
		u := at(uint32(next - 1))
		bytes += len(u.Key) + len(u.Value)
		visit(u)
	}
	return next
}
