package tests

import (
	"errors"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A conditional write takes effect only if its condition accepts the current value.
func TestWriteIf(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	errNo := errors.New("no")
	want := func(value string, exists bool) func(string, bool) error {
		return func(old string, ok bool) error {
			if old != value || ok != exists {
				return errNo
			}
			return nil
		}
	}
	if err := m.SetIf(t.Context(), "k", "v", 0, want("", false)); !errors.Is(err, model.ErrDetached) {
		t.Errorf("SetIf: %v, want ErrDetached", err)
	}
	if err := m.DeleteIf(t.Context(), "k", want("", false)); !errors.Is(err, model.ErrDetached) {
		t.Errorf("DeleteIf: %v, want ErrDetached", err)
	}
	h := testhost.Attach(&m)
	set := func(value string, ttl time.Duration, f func(string, bool) error) func() error {
		return func() error { return m.SetIf(t.Context(), "k", value, ttl, f) }
	}
	del := func(f func(string, bool) error) func() error {
		return func() error { return m.DeleteIf(t.Context(), "k", f) }
	}
	for i, tt := range []struct {
		do      func() error
		err     error
		written int // total number of updates so far
		value   string
	}{
		{set("1", 0, want("0", true)), errNo, 0, ""},
		{del(want("0", true)), errNo, 0, ""},
		{del(want("", false)), nil, 0, ""},
		{set("1", 0, want("", false)), nil, 1, "1"},
		{set("2", 0, want("", false)), errNo, 1, "1"},
		{set("2", time.Second, want("1", true)), nil, 2, "2"},
		{del(want("1", true)), errNo, 2, "2"},
		{del(want("2", true)), nil, 3, ""},
		{set("3", time.Second, want("", false)), nil, 4, "3"},
	} {
		err := tt.do()
		if value, _ := m.Get("k"); !errors.Is(err, tt.err) || len(h.Log) != tt.written || value != tt.value {
			t.Errorf("step %d: %v, %d updates, value %q; want %v, %d, %q", i, err, len(h.Log), value, tt.err, tt.written, tt.value)
		}
	}
	h.Expire(5000)
	if err := set("4", 0, want("", false))(); err != nil {
		t.Errorf("SetIf on an expired key = %v, want nil", err)
	}
	if err := set("5", -1, want("4", true))(); err == nil || len(h.Log) != 5 {
		t.Errorf("SetIf with a negative TTL = %v with %d updates in all, want an error with 5", err, len(h.Log))
	}
}
