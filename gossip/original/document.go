package original

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A scope returns the name (the key, row, or event) that an update applies to. Among the updates of
// one name, later ones take precedence. columns is the JSON object of the columns that the update
// sets, or nil if it replaces the whole value.
type scope func(u update) (name string, columns json.RawMessage, err error)

// supersedes reports whether a is later than b and overwrites all of it.
func (s scope) supersedes(a, b *model.Update) bool {
	e, ok := s.read(a)
	o, otherOK := s.read(b)
	return ok && otherOK && e.name == o.name && e.supersedes(o)
}

// document is the model that Map, Events, and Doc share. It stores each update of the JavaScript
// protocol as the value of one [model.Update]. The node's lock guards its state.
type document struct {
	scope      scope
	host       model.Host
	self       model.SelfHost
	names      map[string][]*entry // in ascending order; usually one per name
	invalid    map[clock.Dot]bool  // retained updates that cannot be decoded, and are ignored
	count      int                 // number of entries in names
	sources    map[string]latest   // the latest update ever applied from each source
	issued     float64             // the timestamp of this node's latest update
	superseded []*model.Update     // backs the last Effect's Superseded
	now        func() time.Time
}

// latest identifies the latest update of a source.
type latest struct {
	time float64
	dot  clock.Dot // the dot of the first copy that was applied
}

// bind implements the Bind method of [model.Handle].
func (d *document) bind(h model.Host, s scope) error {
	if d.host != nil {
		return errors.New("original: the model is already attached")
	}
	self, ok := h.(model.SelfHost)
	if !ok {
		return errors.New("original: cannot attach: the host does not implement model.SelfHost")
	}
	d.host, d.self, d.scope = h, self, s
	d.names, d.invalid, d.sources = make(map[string][]*entry), make(map[clock.Dot]bool), make(map[string]latest)
	if d.now == nil {
		d.now = time.Now
	}
	return nil
}

func (d *document) read(u *model.Update) (e *entry, ok bool) { return d.scope.read(u) }

// read decodes a node's update, and reports whether it is valid.
func (s scope) read(u *model.Update) (e *entry, ok bool) {
	in, err := parse(u.Value)
	if err != nil {
		return nil, false
	}
	name, columns, err := s(in)
	return &entry{update: u, name: name, time: in.time, source: in.source, columns: columnNames(columns)}, err == nil
}

// columnNames returns the sorted, distinct keys of the columns that a [scope] returns.
func columnNames(columns json.RawMessage) []string {
	if columns == nil {
		return nil
	}
	names := make([]string, 0, countMembers(columns))
	for key := range members(columns) {
		names = append(names, unquote(key))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Apply adds an update to the document. It implements [model.Model], and only the node should call
// it.
func (d *document) Apply(u *model.Update) model.Effect {
	e, ok := d.read(u)
	if !ok {
		d.invalid[u.Dot] = true
		return model.Effect{}
	}
	if l, ok := d.sources[e.source]; !ok || l.time < e.time {
		d.sources[e.source] = latest{e.time, u.Dot}
	}
	group := d.names[e.name]
	for _, o := range group {
		if o.update.Dot == u.Dot {
			return model.Effect{}
		}
		if o.supersedes(e) {
			return model.Effect{Redundant: true}
		}
		e.duplicate = e.duplicate || o.isCopy(e)
	}
	clear(d.superseded)
	d.superseded = d.superseded[:0]
	kept := make([]*entry, 0, len(group)+1)
	for _, o := range group {
		if e.supersedes(o) {
			d.superseded = append(d.superseded, o.update)
		} else {
			kept = append(kept, o)
		}
	}
	i, _ := slices.BinarySearchFunc(kept, e, (*entry).compare)
	d.names[e.name] = slices.Insert(kept, i, e)
	d.count += 1 - len(d.superseded)
	return model.Effect{Superseded: d.superseded}
}

// Discard removes an update from the document. It implements [model.Model], and only the node
// should call it.
func (d *document) Discard(u *model.Update) {
	e, ok := d.read(u)
	if !ok {
		delete(d.invalid, u.Dot)
		return
	}
	group := d.names[e.name]
	i := slices.IndexFunc(group, func(o *entry) bool { return o.update.Dot == u.Dot })
	if i < 0 {
		return
	}
	d.count--
	if len(group) == 1 {
		delete(d.names, e.name)
		return
	}
	d.names[e.name] = slices.Concat(group[:i], group[i+1:]) // copy, because readers may hold the old slice
}

// Verify reports whether the document's state is consistent with a retained update. It implements
// [model.Verifier], and only the node should call it.
func (d *document) Verify(u *model.Update) bool {
	e, ok := d.read(u)
	if !ok {
		return d.invalid[u.Dot]
	}
	return slices.ContainsFunc(d.names[e.name], func(o *entry) bool {
		return o.update.Dot == u.Dot && bytes.Equal(o.update.Value, u.Value) &&
			o.time == e.time && o.source == e.source && slices.Equal(o.columns, e.columns)
	})
}

// group returns the entries of a name, in ascending order.
func (d *document) group(name string) []*entry {
	if d.host == nil {
		return nil
	}
	defer d.host.RUnlock(d.host.RLock())
	return d.names[name]
}

// all returns a snapshot of the entries of all names.
func (d *document) all() map[string][]*entry {
	if d.host == nil {
		return nil
	}
	defer d.host.RUnlock(d.host.RLock())
	all := make(map[string][]*entry, len(d.names))
	for name, group := range d.names {
		all[name] = group
	}
	return all
}
