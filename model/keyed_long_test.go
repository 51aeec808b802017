//go:build long

package model_test

import (
	"cmp"
	"fmt"
	"maps"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An iterator shows the state at its start, whatever changes between its steps.
func TestKeyedSnapshotInSteps(t *testing.T) {
	t.Parallel()
	forKeyedTypes(t, func(t *testing.T, f *keyedFixture, name string) {
		for range 2 { // the second read finds most keys sorted
			want, got, last := maps.Clone(f.want), map[string]string{}, ""
			for key, value := range f.typ.all {
				if key <= last {
					t.Fatalf("%q follows %q", key, last)
				}
				if got[key], last = value, key; name == "list" { // Names has no values
					got[key] = cmp.Or(want[key], value)
				}
			}
			f.check("snapshot", got, want, "")
		}
		if f.seconds < f.keys/500 {
			t.Errorf("two reads of %d keys released the lock only %d times", f.keys, f.seconds)
		}
	})
}

// A watch starts from the state at one moment, and then reports each change once.
func TestKeyedWatchInSteps(t *testing.T) {
	t.Parallel()
	for _, cfg := range []model.WatchConfig{{State: true, StateEnd: true}, {State: true, StateEnd: true, Prefix: "1"}, {}} {
		t.Run(fmt.Sprint(cfg), func(t *testing.T) {
			t.Parallel()
			forKeyedTypes(t, func(t *testing.T, f *keyedFixture, name string) {
				start, shown, prefix := maps.Clone(f.want), map[string]string{}, cfg.Prefix
				if name == "one set" {
					prefix = "" // the name of the set matches
				}
				if !cfg.State {
					shown = start
				}
				ended := false
				for apply := range f.typ.watch(cfg) {
					switch apply(shown) {
					case "repeated":
						t.Fatal("the watch reports a change that changes nothing")
					case "":
						f.check("initial state", shown, start, prefix)
						ended = true
						f.churn()
					}
				}
				if f.check("final state", shown, f.want, prefix); ended != cfg.StateEnd {
					t.Errorf("got StateEnd: %v, want %v", ended, cfg.StateEnd)
				}
			})
		})
	}
}
