//go:build long || race

package model_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// A readingWrapper reads a built-in type after each change.
type readingWrapper struct {
	model.Handle
	read      func()
	write     func() error
	wrapsHost bool
}

func (w *readingWrapper) Bind(h model.Host) error {
	if w.wrapsHost {
		h = struct{ model.Host }{h}
	}
	return w.Handle.Bind(h)
}

func (w *readingWrapper) Apply(u *model.Update) model.Effect {
	defer w.read()
	return w.Handle.Apply(u)
}

func (w *readingWrapper) Discard(u *model.Update) {
	w.Handle.Discard(u)
	w.read()
}

func runWrapper(fill func(*readingWrapper)) error {
	return modeltest.Run(modeltest.Config[*readingWrapper]{
		New: func() *readingWrapper {
			w := new(readingWrapper)
			fill(w)
			return w
		},
		Write: func(_ *rand.Rand, w *readingWrapper) error { return w.write() },
		Value: func(*readingWrapper) any { return nil },
		Cases: 10,
	})
}

func TestWrapperMayReadKeysOfMap(t *testing.T) {
	t.Parallel()
	for _, wrapsHost := range []bool{false, true} {
		err := runWrapper(func(w *readingWrapper) {
			m := new(model.Map[int])
			w.Handle = m
			w.wrapsHost = wrapsHost
			w.write = func() error { return m.Set(ctx, "k", 1) }
			w.read = func() {
				m.Get("k")
				m.GetShared("k")
				m.GetWithExpiry("k")
				m.Lookup("k")
				m.Find([]byte("k"))
			}
		})
		if err != nil {
			t.Errorf("wrapsHost = %t: %v", wrapsHost, err)
		}
	}
}

func TestWrapperThatLocksIsCaught(t *testing.T) {
	t.Parallel()
	for name, fill := range map[string]func(*readingWrapper){
		"Map": func(w *readingWrapper) {
			m := new(model.Map[int])
			w.Handle = m
			w.write = func() error { return m.Set(ctx, "k", 1) }
			w.read = func() { m.Len() }
		},
		"Set": func(w *readingWrapper) {
			m := new(model.Set[string])
			w.Handle = m
			w.write = func() error { return m.Add(ctx, "k", "x") }
			w.read = func() { m.Contains("k", "x") }
		},
		"Register": func(w *readingWrapper) {
			m := new(model.Register[int])
			w.Handle = m
			w.write = func() error { return m.Set(ctx, "k", 1) }
			w.read = func() { m.Get("k") }
		},
		"Counter": func(w *readingWrapper) {
			m := new(model.Counter)
			w.Handle = m
			w.write = func() error { return m.Add(ctx, "k", 1) }
			w.read = func() { m.Value("k") }
		},
		"Log": func(w *readingWrapper) {
			m := new(model.Log[string])
			w.Handle = m
			w.write = func() error { return m.Append(ctx, "x") }
			w.read = func() { m.Len() }
		},
		"List": func(w *readingWrapper) {
			m := new(model.List[int])
			w.Handle = m
			w.write = func() error { return m.Insert(ctx, "k", 0, 1) }
			w.read = func() { m.Len("k") }
		},
		"Text": func(w *readingWrapper) {
			m := new(model.Text)
			w.Handle = m
			w.write = func() error { return m.Insert(ctx, "k", 0, "x") }
			w.read = func() { m.Len("k") }
		},
		"Presence": func(w *readingWrapper) {
			m := new(model.Presence[int])
			w.Handle = m
			w.write = func() error { return m.Set(ctx, 1) }
			w.read = func() { m.Get("a") }
		},
		"PresenceMap": func(w *readingWrapper) {
			m := new(model.PresenceMap[int])
			w.Handle = m
			w.write = func() error { return m.Set(ctx, "k", 1) }
			w.read = func() { m.Len() }
		},
	} {
		err := runWrapper(fill)
		if f, ok := errors.AsType[*modeltest.Failure](err); !ok || f.Law != modeltest.Locking {
			t.Errorf("%s: got %v, want a failure of locking", name, err)
		}
	}
}
