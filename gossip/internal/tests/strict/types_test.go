//go:build long

package strict

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A dataType presents the keys of a built-in model as lists of numbers. Each number is written to a
// key only once.
type dataType struct {
	space string
	new   func() model.Model
	read  func(m model.Model, k *key) []int
	// write adds a number to a key. The TTL is 0 unless expires is set.
	write func(m model.Model, k *key, value int, ttl time.Duration) error
	// remove deletes a key, and removeFirst its first number. Either may be nil.
	remove, removeFirst func(m model.Model, k *key) error
	// rewrites are the calls that replace the number of a key, and keep its expiry time.
	rewrites []rewrite

	expires    bool // writes can have a TTL
	replaces   bool // a write replaces the whole key
	perProcess bool // a key belongs to one process, and ends with it
	onePerNode bool // a process has only one key
}

// A rewrite is a call that replaces the only number of a key.
type rewrite struct {
	name string
	call func(m model.Model, k *key, value int) error
}

func compareAndSet(m model.Model, k *key, value int) error {
	return m.(*model.Map[int]).CompareAndSet(ctx, k.name, k.want[0], value)
}

func setInEdit(m model.Model, k *key, value int) error {
	return m.(*model.Map[int]).Edit(ctx, func(e *model.MapEdit[int]) error { return e.Set(k.name, value) })
}

var ctx = context.Background()

// maxValue is the largest number. A counter represents each number by one bit of its total.
const maxValue = 60

func optional(value int, ok bool) []int {
	if !ok {
		return nil
	}
	return []int{value}
}

// firstRune is the character that represents 0 in a text. It is above the surrogates.
const firstRune = 0x10000

// An event is an entry of the log.
type event struct {
	Key   string
	Value int
}

// manyMaps returns the given number of maps, each in a space of its own.
func manyMaps(count int) (types []*dataType) {
	for i := range count {
		t := *dataTypes[0]
		t.space = fmt.Sprint(t.space, i)
		types = append(types, &t)
	}
	return types
}

var dataTypes = []*dataType{
	{
		space: "map", expires: true, replaces: true,
		new:  func() model.Model { return new(model.Map[int]) },
		read: func(m model.Model, k *key) []int { return optional(m.(*model.Map[int]).Get(k.name)) },
		write: func(m model.Model, k *key, value int, ttl time.Duration) error {
			if ttl > 0 {
				return m.(*model.Map[int]).SetTTL(ctx, k.name, value, ttl)
			}
			return m.(*model.Map[int]).Set(ctx, k.name, value)
		},
		remove:   func(m model.Model, k *key) error { return m.(*model.Map[int]).Delete(ctx, k.name) },
		rewrites: []rewrite{{"CompareAndSet", compareAndSet}, {"Edit", setInEdit}},
	},
	{
		space: "register", expires: true, replaces: true,
		new: func() model.Model { return new(model.Register[int]) },
		read: func(m model.Model, k *key) (values []int) {
			for _, sibling := range m.(*model.Register[int]).Values(k.name) {
				values = append(values, sibling.Value)
			}
			return values
		},
		write: func(m model.Model, k *key, value int, ttl time.Duration) error {
			if ttl > 0 {
				return m.(*model.Register[int]).SetTTL(ctx, k.name, value, ttl)
			}
			return m.(*model.Register[int]).Set(ctx, k.name, value)
		},
		remove: func(m model.Model, k *key) error { return m.(*model.Register[int]).Delete(ctx, k.name) },
	},
	{
		space: "set", expires: true,
		new:  func() model.Model { return new(model.Set[int]) },
		read: func(m model.Model, k *key) []int { return slices.Sorted(m.(*model.Set[int]).All(k.name)) },
		write: func(m model.Model, k *key, value int, ttl time.Duration) error {
			if ttl > 0 {
				return m.(*model.Set[int]).AddTTL(ctx, k.name, ttl, value)
			}
			return m.(*model.Set[int]).Add(ctx, k.name, value)
		},
		remove:      func(m model.Model, k *key) error { return m.(*model.Set[int]).Clear(ctx, k.name) },
		removeFirst: func(m model.Model, k *key) error { return m.(*model.Set[int]).Remove(ctx, k.name, k.want[0]) },
	},
	{
		space: "counter", expires: true,
		new: func() model.Model { return new(model.Counter) },
		read: func(m model.Model, k *key) (values []int) {
			total := m.(*model.Counter).Value(k.name)
			for bit := range 64 {
				if total>>bit&1 != 0 {
					values = append(values, bit)
				}
			}
			return values
		},
		write: func(m model.Model, k *key, value int, ttl time.Duration) error {
			if ttl > 0 {
				return m.(*model.Counter).AddTTL(ctx, k.name, 1<<value, ttl)
			}
			return m.(*model.Counter).Add(ctx, k.name, 1<<value)
		},
		remove: func(m model.Model, k *key) error { return m.(*model.Counter).Delete(ctx, k.name) },
	},
	{
		space: "log",
		new:   func() model.Model { return new(model.Log[event]) },
		read: func(m model.Model, k *key) (values []int) {
			for e := range m.(*model.Log[event]).All() {
				if e.Value.Key == k.name {
					values = append(values, e.Value.Value)
				}
			}
			return values
		},
		write: func(m model.Model, k *key, value int, _ time.Duration) error {
			return m.(*model.Log[event]).Append(ctx, event{k.name, value})
		},
	},
	{
		space: "list",
		new:   func() model.Model { return new(model.List[int]) },
		read: func(m model.Model, k *key) (values []int) {
			for _, value := range m.(*model.List[int]).All(k.name) {
				values = append(values, value)
			}
			return values
		},
		write: func(m model.Model, k *key, value int, _ time.Duration) error {
			return m.(*model.List[int]).Append(ctx, k.name, value)
		},
		remove:      func(m model.Model, k *key) error { return m.(*model.List[int]).Delete(ctx, k.name) },
		removeFirst: func(m model.Model, k *key) error { return m.(*model.List[int]).Remove(ctx, k.name, 0, 1) },
	},
	{
		space: "text",
		new:   func() model.Model { return new(model.Text) },
		read: func(m model.Model, k *key) (values []int) {
			for _, r := range m.(*model.Text).Get(k.name) {
				values = append(values, int(r-firstRune))
			}
			return values
		},
		write: func(m model.Model, k *key, value int, _ time.Duration) error {
			return m.(*model.Text).Insert(ctx, k.name, len(k.want), string(rune(firstRune+value)))
		},
		remove:      func(m model.Model, k *key) error { return m.(*model.Text).Delete(ctx, k.name) },
		removeFirst: func(m model.Model, k *key) error { return m.(*model.Text).Remove(ctx, k.name, 0, 1) },
	},
	{
		space: "presence", replaces: true, perProcess: true, onePerNode: true,
		new:  func() model.Model { return new(model.Presence[int]) },
		read: func(m model.Model, k *key) []int { return optional(m.(*model.Presence[int]).Get(k.creator)) },
		write: func(m model.Model, _ *key, value int, _ time.Duration) error {
			return m.(*model.Presence[int]).Set(ctx, value)
		},
		remove: func(m model.Model, _ *key) error { return m.(*model.Presence[int]).Delete(ctx) },
	},
	{
		space: "presencemap", replaces: true, perProcess: true,
		new: func() model.Model { return new(model.PresenceMap[int]) },
		read: func(m model.Model, k *key) (values []int) {
			for _, value := range m.(*model.PresenceMap[int]).Get(k.name) {
				values = append(values, value)
			}
			return values
		},
		write: func(m model.Model, k *key, value int, _ time.Duration) error {
			return m.(*model.PresenceMap[int]).Set(ctx, k.name, value)
		},
		remove: func(m model.Model, k *key) error { return m.(*model.PresenceMap[int]).Delete(ctx, k.name) },
	},
}
