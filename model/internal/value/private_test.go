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
