//go:build long

package aging

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	// settingKeys is the size of the largest workload. In an old cluster, each key has a different writer.
	settingKeys = 50
	// windowSize is the size of the other collections.
	windowSize = 10
	ttl        = 3 * time.Minute
	// batchGap separates two writes. Otherwise the scheduler would decide whether they share a message.
	batchGap = 3 * time.Millisecond
	// totalsSpace holds the counter without a TTL, which may keep an update for each past process.
	totalsSpace = "totals"
)

// A workload writes a bounded amount of live data, and is the oracle for that data.
type workload interface {
	// write makes one change on p. All changes have the same size.
	write(ctx context.Context, p *process) error
	// check returns an error if p shows the wrong data while the given processes are running.
	check(p *process, live []*process) error
}

type namedWorkload struct {
	name string
	workload
}

func allWorkloads() []namedWorkload {
	return []namedWorkload{
		{"Map", &mapLoad{size: settingKeys, of: func(p *process) *model.Map[string] { return &p.settings }}},
		{"Map with TTL", &sessionLoad{expiry: map[string]time.Time{}}},
		{"Counter with TTL", &rateLoad{sums: map[time.Time]int64{}}},
		{"Set", &setLoad{}},
		{"Register", &registerLoad{}},
		{"Log", &logLoad{}},
		{"Presence", &presenceLoad{}},
		{"PresenceMap", &presenceMapLoad{}},
		{"List", &listLoad{}},
		{"Text", &textLoad{}},
		{"tags", &tagLoad{}},
		{"group", &mapLoad{size: windowSize, of: func(p *process) *model.Map[string] { return &p.grouped }}},
		{"blob", &blobLoad{}},
	}
}

// equal returns an error if two values print differently. Maps print in the order of their keys.
func equal[T any](got, want T) error {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

// A serial generates ascending values of equal length.
type serial int

func (s *serial) next() string {
	*s++
	return fmt.Sprintf("%06d", *s)
}

// A window holds the latest values of a serial.
type window struct {
	serial serial
	values []string
}

// advance adds a value. If there are then more than size values, it removes the oldest.
func (w *window) advance(size int) (added, removed string) {
	added = w.serial.next()
	w.values = append(w.values, added)
	if len(w.values) > size {
		removed = w.values[0]
		w.values = w.values[1:]
	}
	return added, removed
}

// contentOf returns the value of a key, or the content of a blob.
func contentOf(key string) string { return strings.Repeat(key, 10) }

func contentsOf(keys []string) map[string]string {
	contents := map[string]string{}
	for _, key := range keys {
		contents[key] = contentOf(key)
	}
	return contents
}

// A mapLoad sets a new key, and deletes the oldest.
type mapLoad struct {
	size int
	of   func(*process) *model.Map[string]
	keys window
}

func (l *mapLoad) write(ctx context.Context, p *process) error {
	added, removed := l.keys.advance(l.size)
	if err := l.of(p).Set(ctx, added, contentOf(added)); err != nil || removed == "" {
		return err
	}
	time.Sleep(batchGap)
	return l.of(p).Delete(ctx, removed)
}

func (l *mapLoad) check(p *process, _ []*process) error {
	return equal(maps.Collect(l.of(p).All()), contentsOf(l.keys.values))
}

// An overwriteLoad sets a fixed number of keys in turn.
type overwriteLoad struct {
	serial serial
	values map[string]string
}

func (l *overwriteLoad) write(ctx context.Context, p *process) error {
	key := fmt.Sprintf("%06d", l.serial%settingKeys)
	l.values[key] = contentOf(l.serial.next())
	return p.settings.Set(ctx, key, l.values[key])
}

func (l *overwriteLoad) check(p *process, _ []*process) error {
	return equal(maps.Collect(p.settings.All()), l.values)
}

// A sessionLoad sets a new key that expires.
type sessionLoad struct {
	keys   serial
	expiry map[string]time.Time
}

func (l *sessionLoad) write(ctx context.Context, p *process) error {
	key := l.keys.next()
	l.expiry[key] = time.Now().Add(ttl)
	return p.sessions.SetTTL(ctx, key, contentOf(key), ttl)
}

func (l *sessionLoad) check(p *process, _ []*process) error {
	got := maps.Collect(p.sessions.All())
	var want []string
	for key, at := range l.expiry {
		switch left := time.Until(at); {
		case left > time.Second:
			want = append(want, key)
		case left < -time.Second:
			delete(l.expiry, key)
		default: // it is expiring
			delete(got, key)
		}
	}
	return equal(got, contentsOf(want))
}

// A rateLoad adds to a counter that has the current minute in its name, and expires.
type rateLoad struct {
	sums map[time.Time]int64 // by minute
}

func (l *rateLoad) write(ctx context.Context, p *process) error {
	minute := time.Now().Truncate(time.Minute)
	l.sums[minute]++
	return p.rates.AddTTL(ctx, fmt.Sprint(minute.Unix()), 1, ttl)
}

func (l *rateLoad) check(p *process, _ []*process) error {
	got := maps.Collect(p.rates.All())
	want := map[string]int64{}
	for minute, sum := range l.sums {
		name := fmt.Sprint(minute.Unix())
		switch age := time.Since(minute); {
		case age < ttl-time.Second:
			want[name] = sum
		case age > ttl+time.Minute+time.Second:
			delete(l.sums, minute)
		default: // the amounts of its processes are expiring
			want[name] = min(got[name], sum)
			got[name] = max(got[name], 0)
		}
	}
	return equal(got, want)
}

// A totalLoad adds to one permanent counter.
type totalLoad struct{ sum int64 }

func (l *totalLoad) write(ctx context.Context, p *process) error {
	l.sum++
	return p.totals.Add(ctx, "total", 1)
}

func (l *totalLoad) check(p *process, _ []*process) error {
	return equal(p.totals.Value("total"), l.sum)
}

// A setLoad adds a new element, and removes the oldest. It also adds one element again and again.
type setLoad struct{ elements window }

func (l *setLoad) write(ctx context.Context, p *process) error {
	added, removed := l.elements.advance(windowSize)
	for _, element := range []string{"permanent", added} {
		if err := p.set.Add(ctx, "set", element); err != nil {
			return err
		}
		time.Sleep(batchGap)
	}
	return p.set.Remove(ctx, "set", removed)
}

func (l *setLoad) check(p *process, _ []*process) error {
	return equal(slices.Sorted(p.set.All("set")), slices.Concat(l.elements.values, []string{"permanent"}))
}

// A registerLoad overwrites one register.
type registerLoad struct{ latest window }

func (l *registerLoad) write(ctx context.Context, p *process) error {
	value, _ := l.latest.advance(1)
	return p.register.Set(ctx, "register", value)
}

func (l *registerLoad) check(p *process, _ []*process) error {
	var got []string
	for _, sibling := range p.register.Values("register") {
		got = append(got, sibling.Value)
	}
	return equal(got, l.latest.values)
}

// A logLoad appends an event, and truncates the log.
type logLoad struct{ events window }

func (l *logLoad) write(ctx context.Context, p *process) error {
	event, _ := l.events.advance(windowSize)
	if err := p.log.Append(ctx, event); err != nil {
		return err
	}
	time.Sleep(batchGap)
	return p.log.Truncate(ctx, windowSize)
}

// check ignores older events, which stay until the responsible node truncates. They count as retained updates.
func (l *logLoad) check(p *process, _ []*process) error {
	var got []string
	for event := range p.log.All() {
		if event.Value >= l.events.values[0] {
			got = append(got, event.Value)
		}
	}
	return equal(got, l.events.values)
}

// A presenceLoad overwrites the writer's presence.
type presenceLoad struct{ values serial }

func (l *presenceLoad) write(ctx context.Context, p *process) error {
	p.wantPresence = l.values.next()
	return p.presence.Set(ctx, p.wantPresence)
}

func (l *presenceLoad) check(p *process, live []*process) error {
	want := map[string]string{}
	for _, other := range live {
		if other.wantPresence != "" {
			want[other.name] = other.wantPresence
		}
	}
	return equal(maps.Collect(p.presence.All()), want)
}

// A presenceMapLoad replaces the writer's entry with one under a new key, both on the node and in the group.
type presenceMapLoad struct{ keys serial }

func (l *presenceMapLoad) write(ctx context.Context, p *process) error {
	old := p.wantServices
	p.wantServices = l.keys.next()
	for _, m := range []*model.PresenceMap[string]{&p.services, &p.groupServices} {
		if err := m.Set(ctx, p.wantServices, contentOf(p.wantServices)); err != nil {
			return err
		}
		time.Sleep(batchGap)
		if err := m.Delete(ctx, old); err != nil {
			return err
		}
		time.Sleep(batchGap)
	}
	return nil
}

func (l *presenceMapLoad) check(p *process, live []*process) error {
	want := map[model.PresenceKey]string{}
	for _, other := range live {
		if key := other.wantServices; key != "" {
			want[model.PresenceKey{Key: key, Node: other.name}] = contentOf(key)
		}
	}
	if err := equal(maps.Collect(p.groupServices.All()), want); err != nil {
		return fmt.Errorf("in the group: %w", err)
	}
	return equal(maps.Collect(p.services.All()), want)
}

// A tagLoad overwrites the writer's tags.
type tagLoad struct{ values serial }

func (l *tagLoad) write(ctx context.Context, p *process) error {
	p.wantTag = l.values.next()
	return p.node.SetTags(ctx, map[string]string{"build": p.wantTag})
}

func (l *tagLoad) check(p *process, live []*process) error {
	got := map[string]string{}
	for _, m := range p.node.Members() {
		if m.Live() || m.Tags != nil {
			got[m.Name] = m.Tags["build"]
		}
	}
	want := map[string]string{}
	for _, other := range live {
		want[other.name] = other.wantTag
	}
	return equal(got, want)
}

// A listLoad uses a list as a queue.
type listLoad struct{ elements window }

func (l *listLoad) write(ctx context.Context, p *process) error {
	added, removed := l.elements.advance(windowSize)
	if err := p.list.Append(ctx, "list", added); err != nil || removed == "" {
		return err
	}
	time.Sleep(batchGap)
	return p.list.Remove(ctx, "list", 0, 1)
}

func (l *listLoad) check(p *process, _ []*process) error {
	var got []string
	for _, element := range p.list.All("list") {
		got = append(got, element)
	}
	return equal(got, l.elements.values)
}

// A textLoad replaces the words of a text in turn.
type textLoad struct {
	serial serial
	words  [windowSize]string
}

func (l *textLoad) write(ctx context.Context, p *process) error {
	i := int(l.serial) % len(l.words)
	old := l.words[i]
	l.words[i] = l.serial.next()
	return p.text.Replace(ctx, "text", i*len(l.words[i]), len(old), l.words[i])
}

func (l *textLoad) check(p *process, _ []*process) error {
	return equal(p.text.Get("text"), strings.Join(l.words[:], ""))
}

// A blobLoad puts a new blob, and unpins the oldest.
type blobLoad struct{ names window }

func (l *blobLoad) write(ctx context.Context, p *process) error {
	added, removed := l.names.advance(2)
	if _, err := p.blobs.Put(ctx, added, strings.NewReader(contentOf(added)), 2); err != nil || removed == "" {
		return err
	}
	time.Sleep(batchGap)
	return p.blobs.Unpin(ctx, removed)
}

func (l *blobLoad) check(p *process, _ []*process) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	got := map[string]string{}
	for name, pin := range p.blobs.Pins() {
		r, err := p.blobs.Get(ctx, pin.Ref)
		if err != nil {
			return fmt.Errorf("get %s: %w", name, err)
		}
		content, err := io.ReadAll(r)
		r.Close()
		if err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		got[name] = string(content)
	}
	return equal(got, contentsOf(l.names.values))
}
