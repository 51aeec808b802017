//go:build long

package model_test

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// checkAllTypesStore checks that every data type that takes values reads v back.
func checkAllTypesStore[V any](t *testing.T, v V) {
	t.Helper()
	var (
		m        model.Map[V]
		set      model.Set[V]
		register model.Register[V]
		log      model.Log[V]
		presence model.Presence[V]
		list     model.List[V]
	)
	for _, h := range []model.Handle{&m, &set, &register, &log, &presence, &list} {
		testhost.Attach(h)
	}
	ctx := t.Context()
	err := errors.Join(m.Set(ctx, "k", v), m.CompareAndSet(ctx, "k", v, v), set.Add(ctx, "k", v, v), register.Set(ctx, "k", v),
		log.Append(ctx, v), presence.Set(ctx, v), list.Insert(ctx, "k", 0, v))
	if err != nil {
		t.Errorf("writing %#v: %v", v, err)
		return
	}
	fromMap, _ := m.Get("k")
	fromRegister, _ := register.Get("k")
	got := slices.AppendSeq([]V{fromMap, fromRegister}, set.All("k"))
	for e := range log.All() {
		got = append(got, e.Value)
	}
	for _, value := range presence.All() {
		got = append(got, value)
	}
	for _, elem := range list.All("k") {
		got = append(got, elem)
	}
	if !reflect.DeepEqual(got, slices.Repeat([]V{v}, 6)) || !set.Contains("k", v) {
		t.Errorf("wrote %#v to six data types, read %#v; the set contains it: %t", v, got, set.Contains("k", v))
	}
}

func TestAllTypesStoreValues(t *testing.T) {
	t.Parallel()
	checkAllTypesStore(t, "text")
	checkAllTypesStore(t, &task{ID: 7, Sizes: map[int]bool{1: true, 2: true, 3: false, 4: true}})
	checkAllTypesStore(t, &task{Signed: &signedTime{time.Unix(1e9, 0).UTC(), "amy"}})
}

// Bind rejects a type that has no storable values.
func TestBindRejectsUnsupportedTypes(t *testing.T) {
	t.Parallel()
	for _, h := range []model.Handle{
		new(model.Map[*func()]), new(model.Set[*func()]), new(model.Register[*func()]), new(model.Log[*func()]), new(model.Presence[*func()]), new(model.List[*func()]),
	} {
		if err := h.Bind(testhost.New(h)); err == nil || !strings.Contains(err.Error(), "cannot be stored") {
			t.Errorf("Bind of %T = %v, want an error that it cannot be stored", h, err)
		}
	}
}
