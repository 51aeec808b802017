//go:build long

package random

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Rows are the keys that all sides of an absence set, delete, and revoke with a short TTL, again
// and again. Their rule is plain last-writer-wins: once the latest value has expired, the row is
// gone.

const (
	rowPrefix = "row"
	padding   = "." // repeated at the end of a long key

	longTTL     = 365 * day   // outlasts every run
	maxShortTTL = time.Minute // ends long before the rows are checked
)

// A row is a key in one of the service's spaces.
type row struct {
	space int
	key   string
}

func (r row) String() string {
	return fmt.Sprintf("%s in %s", strings.TrimRight(r.key, padding), spaceName(r.space))
}

func compareRows(a, b row) int {
	return cmp.Or(cmp.Compare(a.space, b.space), cmp.Compare(a.key, b.key))
}

func spaceName(i int) string { return fmt.Sprint("rows-", i) }

// A table holds a node's rows, in one map for each space.
type table []model.Map[string]

func (t table) attachTo(node *gossip.Node) error {
	for i := range t {
		if err := node.Attach(spaceName(i), &t[i]); err != nil {
			return err
		}
	}
	return nil
}

// get returns the value of a row, or "" if it has none.
func (t table) get(r row) string {
	value, _ := t[r.space].Get(r.key)
	return value
}

func (t table) shows(r row) bool { return t.get(r) != "" }

// all returns the values of the rows whose keys have a prefix.
func (t table) all(prefix string) map[row]string {
	values := map[row]string{}
	for i := range t {
		for key, value := range t[i].Prefix(prefix) {
			values[row{i, key}] = value
		}
	}
	return values
}

// A rowChange sets or deletes a row.
type rowChange struct {
	value        string        // empty for a delete
	ttl          time.Duration // 0 for a permanent value
	deletesFirst bool          // a delete directly precedes the value
}

// endsRow reports whether the row is gone after the change, at once or after a short TTL.
func (ch rowChange) endsRow() bool { return ch.value == "" || (ch.ttl > 0 && ch.ttl <= maxShortTTL) }

func (ch rowChange) String() string {
	if ch.value == "" {
		return "delete"
	}

	text := fmt.Sprintf("value %q", ch.value)
	if ch.ttl > 0 {
		text += fmt.Sprint(" with a TTL of ", ch.ttl)
	}
	if ch.deletesFirst {
		text = "delete and " + text
	}
	return text
}

func (ch rowChange) apply(ctx context.Context, data *model.Map[string], key string) error {
	if ch.deletesFirst {
		if err := data.Delete(ctx, key); err != nil {
			return err
		}
	}

	switch {
	case ch.value == "":
		return data.Delete(ctx, key)
	case ch.ttl > 0:
		return data.SetTTL(ctx, key, ch.value, ch.ttl)
	}
	return data.Set(ctx, key, ch.value)
}

// A rowWrite is the latest change of a row.
type rowWrite struct {
	change rowChange
	at     time.Time
	writer string

	// A server follows each change with a write of a receipt, as it does for other deletes. A
	// device needs none, because it never loses its state.
	receipt string
}

// A side holds the rows that a device, or the servers on one side of the partition, may change:
// those that existed when it went away, and those that it has created since. So no two sides create
// the same key during an absence. A delete of such a key need not win.
type side struct{ rows []row }

// learn adds the rows that a node shows.
func (s *side) learn(t table) {
	for _, r := range slices.SortedFunc(maps.Keys(t.all(rowPrefix)), compareRows) {
		if !slices.Contains(s.rows, r) {
			s.rows = append(s.rows, r)
		}
	}
}

// keepShown removes the rows that a node does not show. A side goes away anew after each return,
// however brief, so it keeps only the rows that exist at both ends.
func (s *side) keepShown(t table) {
	s.rows = slices.DeleteFunc(s.rows, func(r row) bool { return !t.shows(r) })
}

// changeRows makes one change on each side.
func (c *client) changeRows() {
	if s := c.pickOnSide(false); s != nil {
		c.changeNearRow(s)
	}
	if s := c.pickOnSide(true); s != nil {
		r, ch := c.pickChange(&c.far, s.table.shows)
		c.writeRowsOn(s, ch, r)
	}

	for _, dev := range c.d.devices {
		dev.refresh()
		if dev.isRunning() {
			r, ch := c.pickChange(&dev.side, dev.table.shows)
			c.writeRows(dev.name, dev.table, ch, r)
		}
	}
}

// changeNearRow makes a change on a server of the near side. That server also knows of a row that
// it does not show, if its side has ended the row while the far side has it.
func (c *client) changeNearRow(s *server) {
	c.near.learn(s.table)
	r, ch := c.pickChange(&c.near, func(r row) bool { return s.table.shows(r) || s.shows(c.endings[r]) })

	w := c.writeRowsOn(s, ch, r)
	if w != nil && ch.endsRow() && slices.Contains(c.far.rows, r) {
		c.endings[r] = w.receipt
	}
}

// pickOnSide returns a synced server on one side of the partition, or nil if there is none.
func (c *client) pickOnSide(isCutOff bool) *server {
	servers := c.d.servingOn(isCutOff)
	if len(servers) == 0 {
		return nil
	}
	return pick(c.rand, servers)
}

// pickChange picks one of a side's rows, or adds a new one, and picks a change for it. isKnown
// reports whether the writer has a value or a tombstone of a row.
//
// Every row begins with a long life, and only a writer that knows of the row, or has just deleted
// it, gives it a short TTL. So each short TTL shortens a life, or renews a value that did. An
// ordinary renewal need not outlast a longer life that only an absent node knows of.
func (c *client) pickChange(from *side, isKnown func(row) bool) (row, rowChange) {
	if len(from.rows) < 10 || c.rand.IntN(4) == 0 {
		r := row{space: c.rand.IntN(c.d.spaces), key: c.newKey(rowPrefix)}
		from.rows = append(from.rows, r)
		return r, c.longValue()
	}

	r := pick(c.rand, from.rows)
	if c.rand.IntN(4) == 0 {
		r = c.pickRevoked(from.rows, r)
	}
	if c.rand.IntN(5) < 2 {
		return r, c.longValue()
	}
	return r, c.ending(isKnown(r))
}

// pickRevoked returns one of the rows that got a short TTL within the last maxShortTTL, so that
// such values are often renewed. If there is none, it returns the fallback.
func (c *client) pickRevoked(rows []row, fallback row) row {
	revoked := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return time.Since(c.revokedAt[r]) > maxShortTTL })
	if len(revoked) == 0 {
		return fallback
	}
	return pick(c.rand, revoked)
}

// longValue returns a change to a value that outlasts the run.
func (c *client) longValue() rowChange {
	return rowChange{value: c.newKey("v"), ttl: pick(c.rand, []time.Duration{0, 0, longTTL})}
}

// ending returns a delete, or a change to a value with a short TTL; see pickChange.
func (c *client) ending(isKnown bool) rowChange {
	if c.rand.IntN(5) < 2 {
		return rowChange{}
	}
	return rowChange{
		value:        c.newKey("v"),
		ttl:          pick(c.rand, []time.Duration{time.Second, 10 * time.Second, maxShortTTL}),
		deletesFirst: !isKnown || c.rand.IntN(4) == 0,
	}
}

// writeRowsOn is like writeRows, but for a server, which adds a receipt.
func (c *client) writeRowsOn(s *server, ch rowChange, rows ...row) *rowWrite {
	w := c.writeRows(s.String(), s.table, ch, rows...)
	if w != nil {
		w.receipt = c.newKey("k")
		c.set(s, w.receipt)
	}
	return w
}

// writeRows makes the same change to several rows. It returns nil if it has changed none.
func (c *client) writeRows(writer string, t table, ch rowChange, rows ...row) (written *rowWrite) {
	w := &rowWrite{change: ch, writer: writer}
	for _, r := range rows {
		if last := c.d.oracle.rows[r]; last != nil && time.Since(last.at) < time.Second {
			continue // neither change would clearly be the later one
		}
		if !c.write(writer, func(ctx context.Context) error { return ch.apply(ctx, &t[r.space], r.key) }) {
			continue
		}

		w.at = time.Now()
		c.d.oracle.rows[r] = w
		if ch.value != "" && ch.endsRow() {
			c.revokedAt[r] = w.at
		}
		c.trace("%s writes %v: %v", writer, r, ch)
		written = w
	}
	return written
}

// checkRows checks that a node shows the latest change of each row. All short TTLs must have ended.
// If the receipt of a change is gone from data, checkEntry decides whether the change could be
// lost.
func (o *outcomes) checkRows(name string, t table, data *model.Map[string]) {
	for _, r := range slices.SortedFunc(maps.Keys(o.rows), compareRows) {
		w := o.rows[r]
		want, broken := w.change.value, lostWrite
		switch {
		case w.change.value == "":
			broken = lostDelete
		case w.change.endsRow():
			want, broken = "", lostRevocation
		}

		got := t.get(r)
		_, hasReceipt := data.Get(w.receipt)
		if got == want || (w.receipt != "" && !hasReceipt) {
			continue
		}
		at := w.at.Sub(o.d.history.begin).Seconds()
		o.failf(broken, "%s shows %q for %v, despite the later %v by %s at %.0f", name, got, r, w.change, w.writer, at)
	}
}
