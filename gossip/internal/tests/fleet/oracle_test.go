//go:build long

package fleet

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// spreadTime is longer than a write takes to reach all pods, including those that are catching up.
const spreadTime = 15 * time.Second

// An oracle knows which records each pod must show. A record is written once and deleted at most once, so its fate
// depends on no clock or merge rule.
type oracle struct {
	mu      sync.Mutex
	records []*record
}

type record struct {
	key, value       string
	created, deleted time.Time
	inDoubt          bool // its last change may have been lost with a pod
}

func (r *record) isLive() bool { return r.deleted.IsZero() }

// isReflectedBy reports whether a pod has the last change of r. Absence means nothing until the pod is ready.
func (r *record) isReflectedBy(p *pod) bool {
	_, shown := p.records.Get(r.key)
	if r.isLive() {
		return shown
	}
	return !shown && p.ready.Load()
}

// create writes a new record of the given size.
func (o *oracle) create(ctx context.Context, p *pod, size int) error {
	o.mu.Lock()
	id := len(o.records)
	r := &record{key: fmt.Sprint("record-", id), value: fmt.Sprintf("%0*d", size, id), created: time.Now()}
	o.records = append(o.records, r)
	o.mu.Unlock()
	return o.finish(r, p, p.records.Set(ctx, r.key, r.value))
}

// deleteOne deletes the newest record that has had time to spread, except for the first keep records.
func (o *oracle) deleteOne(ctx context.Context, p *pod, keep int) error {
	o.mu.Lock()
	for _, r := range slices.Backward(o.records[keep:]) {
		if r.isLive() && !r.inDoubt && time.Since(r.created) > spreadTime && r.isReflectedBy(p) {
			r.deleted = time.Now()
			o.mu.Unlock()
			return o.finish(r, p, p.records.Delete(ctx, r.key))
		}
	}
	o.mu.Unlock()
	return nil
}

// finish records the result of a change, and returns err.
func (o *oracle) finish(r *record, p *pod, err error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil || !p.hasData() {
		r.inDoubt = true
	}
	return err
}

// noteLoss excuses the changes that only a lost pod had. Nothing excuses a record that had vanished earlier, or the
// return of one that was deleted long ago.
func (o *oracle) noteLoss(lost *pod, survivors []*pod) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.records {
		isAtRisk := r.isLive() || time.Since(r.deleted) < spreadTime
		if isAtRisk && r.isReflectedBy(lost) && !slices.ContainsFunc(survivors, r.isReflectedBy) {
			r.inDoubt = true
		}
	}
}

// check returns an error for the first record that a pod shows wrongly.
func (o *oracle) check(p *pod) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	rest := maps.Collect(p.records.All())
	for _, r := range o.records {
		value, shown := rest[r.key]
		delete(rest, r.key)
		switch {
		case shown && value != r.value:
			return fmt.Errorf("%s is %q, want %q", r.key, value, r.value)
		case r.inDoubt:
		case shown && !r.isLive():
			return fmt.Errorf("%s is back, but was deleted at %v", r.key, r.deleted)
		case !shown && r.isLive():
			return fmt.Errorf("%s is missing, but was written at %v", r.key, r.created)
		}
	}
	if len(rest) > 0 {
		return fmt.Errorf("nobody wrote %q", slices.Sorted(maps.Keys(rest)))
	}
	return nil
}
