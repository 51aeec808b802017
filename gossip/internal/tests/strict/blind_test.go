//go:build long

package strict

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file changes the keys of maps on nodes that may lack their last changes. The later change
// must win, even once it has expired.

// changeBlindly deletes or writes k on n, whatever n shows. It does nothing if the previous change
// is too recent for the order of their timestamps to be certain.
func (w *workload) changeBlindly(n *sim.Node, k *key, now time.Duration) error {
	last := k.last()
	isLater := last.node == n.Name() || now > last.at+clock.Tolerance
	if n.Model(k.space) == nil || !isLater || len(k.history) >= maxValue {
		return nil
	}

	short := between(w.rng, time.Millisecond, 8*time.Second)
	switch w.rng.Intn(8) {
	case 0, 1:
		return w.overwrite(n, k, now)
	case 2:
		return w.writeBlindly(n, k, longTTL, now)
	case 3, 4:
		return w.deleteBlindly(n, k, now)
	case 5:
		if err := w.deleteBlindly(n, k, now); err != nil {
			return err
		}
	}
	return w.writeBlindly(n, k, short, now)
}

// deleteBlindly deletes k on n, even if n shows no value.
func (w *workload) deleteBlindly(n *sim.Node, k *key, now time.Duration) error {
	if err := k.remove(n.Model(k.space), k); err != nil {
		return fmt.Errorf("%s: delete in %s/%s: %w", n.Name(), k.space, k.name, err)
	}

	w.oracle.record(k, change{at: now, node: n.Name(), what: "delete", removed: k.want})
	return nil
}

// writeBlindly gives k a value with a TTL on n. It leaves out the one write whose result is not
// promised: an ordinary renewal that expires before an earlier write that n does not know of.
func (w *workload) writeBlindly(n *sim.Node, k *key, ttl, now time.Duration) error {
	m := n.Model(k.space)
	value := len(k.history) + 1
	ch := change{
		at: now, node: n.Name(), what: fmt.Sprint("write ", value, " for ", ttl),
		added: value, removed: k.want, expiry: w.oracle.expiryOf(n.Name(), now, ttl),
	}

	var replaced change
	if got := k.read(m, k); len(got) > 0 {
		replaced = k.history[got[0]-1]
		ch.shortens = replaced.shortens || replaced.outlives(ch)
	}

	last := k.last()
	knowsLast := last.node == n.Name() || slices.Contains(k.shown[n.Name()], last.added)
	mayBeOutlived := slices.ContainsFunc(k.history, func(earlier change) bool { return earlier.mayOutlive(ch) })
	if mayBeOutlived && !knowsLast && !ch.shortens {
		return nil
	}

	if err := k.write(m, k, value, ttl); err != nil {
		return fmt.Errorf("%s: %s in %s/%s: %w", n.Name(), ch.what, k.space, k.name, err)
	}
	w.oracle.record(k, ch)

	if ch.shortens && !knowsLast {
		w.counts[lateWriteShortened]++
	}
	if replaced.shortens {
		w.counts[shortenedRenewed]++
	}
	return nil
}

// outlives reports whether ch wrote a value that certainly lasts longer than that of other, which
// has a TTL.
func (ch change) outlives(other change) bool {
	return ch.added != 0 && (ch.expiry == nil || ch.expiry.earliest > other.expiry.latest)
}

// mayOutlive is like outlives, but reports whether that is possible.
func (ch change) mayOutlive(other change) bool {
	return ch.added != 0 && (ch.expiry == nil || ch.expiry.latest >= other.expiry.earliest)
}
