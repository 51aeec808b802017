package original

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// MaxAhead is how far ahead of this node's clock the timestamp of a peer's update may be. An update
// that is further ahead is refused, because peers could not overwrite it until their clocks caught
// up.
const MaxAhead = 10 * time.Minute

// write makes a local change to the key, row, or event named subject. Its timestamp is later than
// that of every known update of that name.
func (d *document) write(ctx context.Context, wait bool, subject string, values ...any) error {
	if d.host == nil {
		return model.ErrDetached
	}
	change, err := newChange(subject, values) // detect encoding errors before taking the lock
	if err != nil {
		return fmt.Errorf("original: %w", err)
	}
	u, err := newUpdate(change, 0, "")
	if err != nil {
		return err
	}
	name, _, err := d.scope(u)
	if err != nil {
		return err
	}
	return d.host.Write(ctx, wait, func(tx *model.Tx) error {
		after := math.Inf(-1)
		if group := d.names[name]; len(group) > 0 {
			after = group[len(group)-1].time
		}
		return d.put(tx, u.change, after)
	})
}

// newChange encodes a change: the name of a key, row, or event, followed by values.
func newChange(name string, values []any) (json.RawMessage, error) {
	quoted, err := quote(name)
	if err != nil {
		return nil, err
	}
	change := append([]byte{'['}, quoted...)
	for _, v := range values {
		b, err := encodeValue(v)
		if err != nil {
			return nil, err
		}
		change = append(append(change, ','), b...)
	}
	return append(change, ']'), nil
}

// put writes a change with this node as its source. Its timestamp is greater than after, and
// greater than any that the node has issued.
func (d *document) put(tx *model.Tx, change json.RawMessage, after float64) error {
	self := d.self.Self().String()
	after = max(after, d.issued, d.sources[self].time)
	at := max(float64(d.now().UnixMicro())/1000, math.Nextafter(after, math.Inf(1)))
	u, err := newRawUpdate(change, at, self)
	if err != nil {
		return err
	}
	d.issued = at
	tx.Put(model.Draft{Value: u.line})
	return nil
}

// receive writes a peer's updates in one transaction, and skips those that are known or superseded.
func (d *document) receive(ctx context.Context, updates []update) error {
	ahead := float64(d.now().Add(MaxAhead).UnixMilli())
	for _, u := range updates {
		if u.time > ahead {
			return fmt.Errorf("the timestamp is more than %v ahead of this node's clock", MaxAhead)
		}
		if !utf8.Valid(u.line) {
			return errInvalidText
		}
	}
	if !d.lacksAny(updates) {
		return nil // the usual case when a peer echoes updates
	}
	return d.host.Write(ctx, true, func(tx *model.Tx) error {
		batch := make(map[string]float64) // the latest timestamp of each source in this transaction
		for _, u := range updates {
			l, known := d.sources[u.source]
			if at, ok := batch[u.source]; known && l.time >= u.time || ok && at >= u.time {
				continue
			}
			batch[u.source] = u.time
			if err := d.accept(tx, u, l); err != nil {
				return err
			}
		}
		return nil
	})
}

// lacksAny reports whether any of the updates is new to this node.
func (d *document) lacksAny(updates []update) bool {
	defer d.host.RUnlock(d.host.RLock())
	for _, u := range updates {
		if l, ok := d.sources[u.source]; !ok || l.time < u.time {
			return true
		}
	}
	return false
}

// accept writes one update from a peer. l is the latest known update of its source.
//
// JavaScript peers ignore an update if they have a later one from the same source. The update
// therefore depends on l, so that all nodes apply the two in order, whichever nodes wrote them.
func (d *document) accept(tx *model.Tx, u update, l latest) error {
	name, columns, err := d.scope(u)
	if err != nil {
		return nil // the npm module drops it too
	}
	// The columns stay encoded, because the host has not yet checked the size of the update.
	e := &entry{update: new(model.Update), name: name, time: u.time, source: u.source}
	for _, o := range d.names[name] {
		if d.conflicts(o, u) {
			// Of two changes with the same timestamp, peers keep the one that they saw last.
			// Writing the winner again with a later timestamp makes them agree.
			if winner, err := parse(o.update.Value); err == nil && o.compare(e) > 0 {
				return d.put(tx, winner.change, u.time)
			}
			return d.put(tx, u.change, u.time)
		}
		if o.follows(e) && o.covers(columns) {
			return nil
		}
	}
	draft := model.Draft{Value: u.line}
	if l.dot.Version > 0 && l.dot.Replica != d.self.Self() {
		draft.Deps = []clock.Dot{l.dot}
	}
	tx.Put(draft)
	return nil
}

// conflicts reports whether o replaces the whole value, and u is a different change with the same
// timestamp from another source.
func (d *document) conflicts(o *entry, u update) bool {
	if o.time != u.time || o.source == u.source || o.columns != nil {
		return false
	}
	held, err := parse(o.update.Value)
	return err == nil && !bytes.Equal(held.change, u.change)
}
