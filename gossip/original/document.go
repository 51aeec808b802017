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

// scope returns the name that an update is about. Of the updates with one name, the latest counts.
// columns is the JSON object of the parts that the update sets, or nil if it replaces the whole.
type scope func(u update) (name string, columns json.RawMessage, err error)

// supersedes reports whether a is later than b, and nothing of b shows beside it.
func (s scope) supersedes(a, b *model.Update) bool {
	e, ok := s.read(a)
	o, too := s.read(b)
	return ok && too && e.name == o.name && e.supersedes(o)
}

// document is what all models of this package are: updates of the original, each as the value of
// one update of the node. What is said of a model's state holds under the node's lock.
type document struct {
	scope   scope
	host    model.Host
	self    model.SelfHost
	names   map[string][]*entry // ascending; nearly always one
	odd     map[clock.Dot]bool  // retained updates that make no sense: nobody looks at them
	count   int                 // entries of names
	sources map[string]latest   // of each source the latest update that was ever here
	issued  float64             // the timestamp of this node's latest update
	last    []*model.Update     // backs the last Effect's Superseded
	now     func() time.Time
}

// latest is the latest update of a source.
type latest struct {
	time float64
	dot  clock.Dot // that of the copy which came first
}

// bind is [model.Handle]'s Bind.
func (d *document) bind(h model.Host, s scope) error {
	if d.host != nil {
		return errors.New("original: the model is already attached")
	}
	self, ok := h.(model.SelfHost)
	if !ok {
		return errors.New("original: cannot attach: the host does not implement model.SelfHost")
	}
	d.host, d.self, d.scope = h, self, s
	d.names, d.odd, d.sources = make(map[string][]*entry), make(map[clock.Dot]bool), make(map[string]latest)
	if d.now == nil {
		d.now = time.Now
	}
	return nil
}

func (d *document) read(u *model.Update) (e *entry, ok bool) { return d.scope.read(u) }

// read returns what an update of the node says; ok is false if that makes no sense.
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
		names = append(names, text(key))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Apply adds an update to the document. It implements [model.Model], and only the node should call
// it.
func (d *document) Apply(u *model.Update) model.Effect {
	e, ok := d.read(u)
	if !ok {
		d.odd[u.Dot] = true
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
		e.repeats = e.repeats || o.isCopy(e)
	}
	clear(d.last)
	d.last = d.last[:0]
	kept := make([]*entry, 0, len(group)+1)
	for _, o := range group {
		if e.supersedes(o) {
			d.last = append(d.last, o.update)
		} else {
			kept = append(kept, o)
		}
	}
	i, _ := slices.BinarySearchFunc(kept, e, (*entry).compare)
	d.names[e.name] = slices.Insert(kept, i, e)
	d.count += 1 - len(d.last)
	return model.Effect{Superseded: d.last}
}

// Discard removes an update from the document. It implements [model.Model], and only the node
// should call it.
func (d *document) Discard(u *model.Update) {
	e, ok := d.read(u)
	if !ok {
		delete(d.odd, u.Dot)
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
	d.names[e.name] = slices.Concat(group[:i], group[i+1:]) // readers may have the old one
}

// Verify reports whether the document's state is consistent with a retained update. It implements
// [model.Verifier], and only the node should call it.
func (d *document) Verify(u *model.Update) bool {
	e, ok := d.read(u)
	if !ok {
		return d.odd[u.Dot]
	}
	return slices.ContainsFunc(d.names[e.name], func(o *entry) bool {
		return o.update.Dot == u.Dot && bytes.Equal(o.update.Value, u.Value) &&
			o.time == e.time && o.source == e.source && slices.Equal(o.columns, e.columns)
	})
}

// group returns the updates that say what a name has, the latest last.
func (d *document) group(name string) []*entry {
	if d.host == nil {
		return nil
	}
	defer d.host.RUnlock(d.host.RLock())
	return d.names[name]
}

// all returns the updates of all names, by name.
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
