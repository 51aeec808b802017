package probe

import (
	"fmt"
	"reflect"
	"runtime"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// valueCase returns the case that measures Map.Set and Map.Get with a struct that the default codec
// cannot handle on its fastest path. newValue returns the i-th value.
func valueCase[V any](name string, newValue func(i int) V) Case {
	write := name + "/write"
	read := name + "/read"
	return Case{name, []string{write, read}, func(s *session) error {
		m := new(model.Map[V])
		if _, err := start(config(0), table{handle: m}); err != nil {
			return err
		}
		ballast := make([]byte, 64<<20) // as in overwriteHot
		defer runtime.KeepAlive(ballast)

		values := make([]V, 100)
		for i := range values {
			values[i] = newValue(i)
		}
		keys := newKeys(0, len(values))
		calls := max(len(values), s.n/40) // a call costs far more than with a string

		writeAll := func() error {
			for call := range calls {
				i := call % len(values)
				if err := m.Set(ctx, keys.at(i), values[i]); err != nil {
					return err
				}
			}
			return nil
		}
		if err := writeAll(); err != nil { // warm up, and create the keys
			return err
		}
		if err := s.measure(write, calls, writeAll); err != nil {
			return err
		}

		// This check also warms up the decoder.
		for i, want := range values {
			if got, _ := m.Get(keys.at(i)); !reflect.DeepEqual(got, want) {
				return fmt.Errorf("key %s is %v, want %v", keys.at(i), got, want)
			}
		}
		return s.measure(read, calls, func() error {
			for call := range calls {
				key := keys.at(call % len(values))
				if _, ok := m.Get(key); !ok {
					return fmt.Errorf("key %s is missing", key)
				}
			}
			return nil
		})
	}}
}

// A ringMember is a member of a hash ring. It has an enum beside a long slice.
type ringMember struct {
	ID, Addr, Zone    string
	Heartbeat, Joined int64
	State             ringState
	Tokens            []uint32
}

type ringState int32

func newRingMember(i int) ringMember {
	m := ringMember{nodeName(i), "127.0.0.7:9095", "zone-b", 1_800_009_000, 1_800_000_000, 2, nil}
	for token := range uint32(512) {
		m.Tokens = append(m.Tokens, token<<23+uint32(i))
	}
	return m
}

// A login has fields with marshal methods.
type login struct {
	ID, User         uuid
	Created, Expires time.Time
	Roles            []string
	Agent            string
}

type uuid [16]byte

// MarshalBinary implements encoding.BinaryMarshaler.
func (u uuid) MarshalBinary() ([]byte, error) { return u[:], nil }

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (u *uuid) UnmarshalBinary(b []byte) error {
	if len(b) != len(u) {
		return fmt.Errorf("UUID has %d bytes, want %d", len(b), len(u))
	}
	copy(u[:], b)
	return nil
}

func newLogin(i int) login {
	random := []byte(value(i))
	created := time.Unix(1_800_000_000, int64(i)).UTC()
	return login{uuid(random), uuid(random[16:]), created, created.Add(time.Hour), []string{"reader", "editor"}, "mobile/5.2"}
}

// A ruleSet is a feature flag with targeting rules. It has fields of type any.
type ruleSet struct {
	Key     string
	On      bool
	Default any
	Rules   []rule
	Version int
}

type rule struct {
	ID      string
	Clauses []clause
	Rollout map[string]int
}

type clause struct {
	Attribute string
	Op        operator
	Values    []any
	Negate    bool
}

type operator string

func newRuleSet(i int) ruleSet {
	set := ruleSet{Key: "new-checkout", On: true, Default: false, Version: i}
	clauses := []clause{
		{"country", "in", []any{"de", "fr", "nl"}, false},
		{"build", "above", []any{1200.0}, true},
	}
	for n := range 4 {
		set.Rules = append(set.Rules, rule{fmt.Sprint("rule-", n), clauses, map[string]int{"on": 25, "off": 75}})
	}
	return set
}
