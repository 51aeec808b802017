//go:build long

package value_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

// Quantity has the shape of Kubernetes' type of that name.
type Quantity struct {
	amount int64
	Format string
}

func (q Quantity) MarshalJSON() ([]byte, error) { return json.Marshal([]any{q.amount, q.Format}) }
func (q *Quantity) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(b, &[]any{&q.amount, &q.Format})
}

// optional can be absent, null, or a value.
type optional[T any] struct {
	Value T
	isSet bool
}

func (o *optional[T]) IsZero() bool { return !o.isSet }

func (o *optional[T]) MarshalJSON() ([]byte, error) {
	if !o.isSet {
		return []byte("null"), nil
	}
	return json.Marshal(o.Value)
}

func (o *optional[T]) UnmarshalJSON(b []byte) error {
	o.isSet = true
	return json.Unmarshal(b, &o.Value)
}

type gobCents struct {
	Currency string
	cents    byte
}

func (g gobCents) GobEncode() ([]byte, error) { return append([]byte{g.cents}, g.Currency...), nil }

func (g *gobCents) GobDecode(b []byte) error {
	*g = gobCents{string(b[1:]), b[0]}
	return nil
}

// basket has JSON methods for the unexported fields of its elements.
type (
	basket     []*basketItem
	basketItem struct {
		Name  string
		count int
	}
)

func (b basket) MarshalJSON() ([]byte, error) { return json.Marshal(b[0].count) }

func (b *basket) UnmarshalJSON(text []byte) error {
	*b = basket{{}}
	return json.Unmarshal(text, &(*b)[0].count)
}

// team lists its members in any order, under its lock.
type team struct {
	Name    string
	mu      sync.Mutex
	members map[string]bool
}

func (t *team) MarshalJSON() ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return json.Marshal(slices.Collect(maps.Keys(t.members)))
}

func (t *team) UnmarshalJSON(b []byte) error {
	var names []string
	err := json.Unmarshal(b, &names)
	t.members = make(map[string]bool)
	for _, name := range names {
		t.members[name] = true
	}
	return err
}

// nullTime inherits the binary methods of a time, which omit valid.
type nullTime struct {
	time.Time
	valid bool
}

func (n nullTime) MarshalJSON() ([]byte, error)  { return json.Marshal([]any{n.Time, n.valid}) }
func (n *nullTime) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &[]any{&n.Time, &n.valid}) }

// checkRejectedAnywhere checks that v is rejected by itself and inside other values.
func checkRejectedAnywhere[V any](t *testing.T, v V, name string) {
	t.Helper()
	type stamped struct {
		time.Time
		In V
	}
	checkRejected(t, v, name, "set a Codec")
	checkRejected(t, &v, name, "set a Codec")
	checkRejected(t, fieldOf[V]{v}, name, "field F", "set a Codec")
	checkRejected(t, omittedField[*V]{&v}, name, "field F", "set a Codec")
	checkRejected(t, map[string][]*V{"k": {nil, &v}}, name, "[k][1]", "set a Codec")
	checkRejected(t, [1]V{v}, name, "[0]", "set a Codec")
	checkRejected(t, stamped{someInstant, v}, name, "field In", "set a Codec")
	checkRejected[any](t, v, name, "set a Codec")
	checkRejected(t, fieldOf[any]{map[string]any{"k": []V{v}}}, name, "field F[k][0]", "set a Codec")
}

func TestPrivateDataIsRejected(t *testing.T) {
	t.Parallel()
	checkRejectedAnywhere(t, Quantity{512, "Mi"}, "Quantity")
	checkRejectedAnywhere(t, struct{ Quantity }{Quantity{512, "Mi"}}, "Quantity")
	checkRejectedAnywhere(t, optional[int]{0, true}, "optional")
	checkRejectedAnywhere(t, optional[*int]{nil, true}, "optional")
	checkRejectedAnywhere(t, gobCents{"EUR", 5}, "gobCents")
	checkRejectedAnywhere(t, basket{{"egg", 6}}, "basket")
	checkRejectedAnywhere(t, nullTime{someInstant, true}, "nullTime")
	checkRejected(t, map[Quantity]int{{512, "Mi"}: 1}, "Quantity", "set a Codec")

	red := &team{Name: "red", members: map[string]bool{"a": true, "b": true, "c": true}}
	checkRejectedAnywhere(t, red, "team")
	red.mu.Lock()
	checkRejectedAnywhere(t, red, "team")
}

func TestDataBesideOnlyALockIsRejected(t *testing.T) {
	t.Parallel()
	type counter struct {
		sync.Mutex
		n int
	}
	checkRejectedAnywhere(t, &counter{n: 1}, "counter")
	roundTrip(t, &counter{})
	checkRejectedAnywhere(t, &struct{ Meta }{Meta{dirty: true}}, "Meta")

	named := new(struct {
		sync.Map
		Name string
	})
	named.Store("amy", 1)
	checkRejected(t, named, "sync.Map")

	index := new(struct{ Users sync.Map })
	roundTrip(t, index)
	index.Users.Store("amy", 1)
	checkRejectedAnywhere(t, index, "sync.Map")
}

func TestRegexpKeepsItsMode(t *testing.T) {
	t.Parallel()
	roundTrip(t, regexp.MustCompile("a|ab"))
	checkRejected(t, fieldOf[*regexp.Regexp]{regexp.MustCompilePOSIX("a|ab")}, "field F", "set a Codec")
}

// shout shows a cache that its decoder computes again.
type shout struct {
	Text  string
	upper string
}

func (s shout) MarshalJSON() ([]byte, error) { return json.Marshal([]string{s.Text, s.upper}) }

func (s *shout) UnmarshalJSON(b []byte) error {
	err := json.Unmarshal(b, &[]any{&s.Text, new(string)})
	s.upper = strings.ToUpper(s.Text)
	return err
}

// job shows a number that always grows, like an age, and its labels in any order.
type job struct {
	Labels map[string]bool
	Ages   bool
	dirty  bool
}

var jobAge atomic.Int64

func (j job) MarshalJSON() ([]byte, error) {
	age := int64(0)
	if j.Ages {
		age = jobAge.Add(1)
	}
	return json.Marshal([]any{j.Ages, j.Labels, slices.Collect(maps.Keys(j.Labels)), age})
}

func (j *job) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &[]any{&j.Ages, &j.Labels}) }

// roster takes the locks of its owner and of its team.
type roster struct {
	Team  *team
	owner *team
}

func (r roster) MarshalJSON() ([]byte, error) {
	if r.owner != nil {
		r.owner.mu.Lock()
		defer r.owner.mu.Unlock()
	}
	return json.Marshal(r.Team)
}

func (r *roster) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &r.Team) }

func TestCachesAndLocksAreAccepted(t *testing.T) {
	t.Parallel()
	roundTrip(t, Quantity{Format: "Mi"})
	roundTrip(t, optional[int]{})
	checkReadsAs(t, shout{"a", "A"}, shout{Text: "a"})
	labels := map[string]bool{"a": true, "b": true, "c": true}
	for i := range 100 {
		checkReadsAs(t, job{labels, i%2 == 0, true}, job{labels, i%2 == 0, false})
	}

	held := roster{&team{Name: "red"}, new(team)}
	held.Team.mu.Lock()
	held.owner.mu.Lock()
	checkReadsAs(t, held, roster{Team: &team{Name: "red"}})

	type cache struct {
		sync.Mutex
		hits int
	}
	type page struct {
		cache
		Title string
	}
	checkReadsAs(t, &page{cache{hits: 1}, "a"}, &page{Title: "a"})
}

// Meta has no data of its own.
type Meta struct {
	sync.RWMutex
	dirty bool
}

func TestEmbeddedLockAndFlagAreAccepted(t *testing.T) {
	t.Parallel()
	type Base struct{ *Meta }
	type user struct {
		Meta
		Name string
	}
	type admin struct {
		Base
		Name string
	}
	checkReadsAs(t, &user{Meta{dirty: true}, "a"}, &user{Name: "a"})
	checkReadsAs(t, admin{Base{&Meta{dirty: true}}, "a"}, admin{Base{&Meta{}}, "a"})
}

// memo caches its JSON, and counts the calls.
type memo struct {
	Name  string
	once  sync.Once
	text  []byte
	mu    *sync.Mutex
	calls map[string]int
}

func (m *memo) MarshalJSON() ([]byte, error) {
	if m.calls != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.calls[m.Name]++
	}
	m.once.Do(func() { m.text = fmt.Appendf(nil, "%q", m.Name) })
	return m.text, nil
}

func (m *memo) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &m.Name) }

func TestWriteFillsNoCache(t *testing.T) {
	t.Parallel()
	m := &memo{mu: new(sync.Mutex), calls: map[string]int{}}
	for _, name := range []string{"a", "b"} {
		m.Name = name
		checkReadsAs(t, m, &memo{Name: name})
	}
	if m.text != nil || len(m.calls) > 0 {
		t.Errorf("writes left the caches %q and %v, want them empty", m.text, m.calls)
	}

	if text, err := m.MarshalJSON(); string(text) != `"b"` || err != nil {
		t.Errorf(`MarshalJSON = %s, %v; want "b"`, text, err)
	}
	checkReadsAs(t, m, &memo{Name: "b"})
}

// gated uses a channel as its lock.
type gated struct {
	Name string
	turn chan struct{}
}

func (g *gated) MarshalJSON() ([]byte, error) {
	g.turn <- struct{}{}
	defer func() { <-g.turn }()
	return json.Marshal(g.Name)
}

func (g *gated) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &g.Name) }

func TestWriteWaitsForNoChannel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		checkReadsAs(t, &gated{"a", make(chan struct{}, 1)}, &gated{Name: "a"})
		roundTrip(t, &gated{Name: "a"})
	})
}

// yamlCents and nodeCents have the two forms of UnmarshalYAML.
type (
	yamlCents gobCents
	nodeCents gobCents
	yamlNode  struct{ content any }
)

func (n *yamlNode) Encode(v any) error {
	n.content = v
	return nil
}

func (c yamlCents) MarshalYAML() (any, error)                   { return c.cents, nil }
func (c *yamlCents) UnmarshalYAML(decode func(any) error) error { return decode(&c.cents) }
func (c nodeCents) MarshalYAML() (any, error)                   { return c.cents, nil }

func (c *nodeCents) UnmarshalYAML(n *yamlNode) error {
	c.cents = n.content.(byte)
	return nil
}

// textCents has one JSON method, and a text method as its counterpart.
type textCents gobCents

func (c textCents) MarshalJSON() ([]byte, error)  { return json.Marshal(fmt.Sprint(c.cents)) }
func (c *textCents) UnmarshalText(b []byte) error { return json.Unmarshal(b, &c.cents) }

// yamlView only shows its unexported field.
type yamlView gobCents

func (v yamlView) MarshalYAML() (any, error) { return v.cents, nil }

func TestOtherPairsOfMethods(t *testing.T) {
	t.Parallel()
	checkRejectedAnywhere(t, yamlCents{"EUR", 5}, "yamlCents")
	checkRejectedAnywhere(t, nodeCents{"EUR", 5}, "nodeCents")
	checkRejected(t, textCents{"EUR", 5}, "textCents", "set a Codec")
	roundTrip(t, yamlCents{Currency: "EUR"})
	roundTrip(t, nodeCents{Currency: "EUR"})
	checkReadsAs(t, yamlView{"EUR", 5}, yamlView{Currency: "EUR"})
}

// namedRing stores itself, so it may have cycles.
type namedRing struct {
	time.Time
	Prev, Next *namedRing
	Size       Quantity
}

func (r namedRing) MarshalBinary() ([]byte, error) { return fmt.Append(nil, r.Size.amount), nil }

func (r *namedRing) UnmarshalBinary(b []byte) error {
	_, err := fmt.Sscan(string(b), &r.Size.amount)
	return err
}

func TestPrivateDataThatIsStoredIsAccepted(t *testing.T) {
	type limits struct{ Memory Quantity }
	msgpack.Register(limits{}, func(e *msgpack.Encoder, v reflect.Value) error {
		return e.EncodeInt(v.Interface().(limits).Memory.amount)
	}, func(d *msgpack.Decoder, v reflect.Value) error {
		amount, err := d.DecodeInt64()
		v.Set(reflect.ValueOf(limits{Quantity{amount: amount}}))
		return err
	})
	roundTrip(t, []limits{{Quantity{amount: 512}}})

	ring := &namedRing{Size: Quantity{amount: 512}}
	roundTrip(t, ring)
	ring.Prev = ring
	ring.Next = ring
	checkReadsAs(t, ring, &namedRing{Size: ring.Size})
}

// counted counts the calls of its MarshalJSON method.
type counted struct {
	Name  string
	cache []byte
}

var marshalCalls int

func (c counted) MarshalJSON() ([]byte, error) {
	marshalCalls++
	return json.Marshal(c.Name)
}

func (c *counted) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &c.Name) }

// The methods can take far longer than the write itself.
func TestEmptyCacheIsNotProbed(t *testing.T) {
	marshalCalls = 0
	roundTrip(t, counted{Name: "a"})
	if marshalCalls != 0 {
		t.Errorf("a write with an empty cache called MarshalJSON %d times, want 0", marshalCalls)
	}

	checkReadsAs(t, counted{"a", []byte("b")}, counted{Name: "a"})
	if marshalCalls == 0 {
		t.Error("a write with a filled cache did not call MarshalJSON")
	}
}
