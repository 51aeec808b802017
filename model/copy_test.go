//go:build long || race

package model_test

import (
	"reflect"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// hasLock reports whether go vet reports a copy of a value of type t.
func hasLock(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return hasLock(t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if hasLock(field.Type) {
				return true
			}
		}
		return reflect.PointerTo(t).Implements(reflect.TypeFor[sync.Locker]())
	default:
		return false
	}
}

func TestVetReportsCopiedHandles(t *testing.T) {
	for _, h := range []model.Handle{
		new(model.Map[int]), new(model.Set[int]), new(model.Register[int]), new(model.Counter), new(model.Log[int]),
		new(model.List[int]), new(model.Text), new(model.Presence[int]), new(model.PresenceMap[int]),
	} {
		if !hasLock(reflect.TypeOf(h).Elem()) {
			t.Errorf("go vet does not report a copy of %T", h)
		}
	}
}
