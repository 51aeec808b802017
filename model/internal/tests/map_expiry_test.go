package tests

import (
	"context"
	"errors"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// mapContents formats the contents of m, and checks that All, Get, and Len agree.
func mapContents(t *testing.T, m *model.Map[string]) string {
	t.Helper()
	var all []string
	for key, value := range m.All() {
		all = append(all, key+"="+value)
		if v, ok := m.Get(key); !ok || v != value {
			t.Errorf("All has %s=%s, Get %q, %v", key, value, v, ok)
		}
	}
	if m.Len() != len(all) {
		t.Errorf("Len is %d, All has %v", m.Len(), all)
	}
	return strings.Join(all, " ")
}

// Times are in milliseconds after the first write.
func TestMapExpiry(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	var m model.Map[string]
	h := testhost.Attach(&m)
	ttl := func(key string, ms int) {
		t.Helper()
		must(t, m.SetTTL(ctx, key, "ttl", time.Duration(ms)*time.Millisecond))
	}
	for _, step := range []struct {
		name string
		do   func()
		want string
	}{
		{"set", func() { ttl("a", 10); ttl("b", 20); ttl("c", 30); _ = m.Set(ctx, "d", "v") }, "a=ttl b=ttl c=ttl d=v"},
		{"too early", func() { h.Expire(9) }, "a=ttl b=ttl c=ttl d=v"},
		{"one", func() { h.Expire(11) }, "b=ttl c=ttl d=v"},
		{"prefix", func() {
			for key := range m.Prefix("a") {
				t.Errorf("Prefix has %q", key)
			}
		}, "b=ttl c=ttl d=v"},
		{"delete one key and make another permanent", func() { _ = m.Delete(ctx, "b"); _ = m.Set(ctx, "c", "v") }, "c=v d=v"},
		{"nothing is left to expire", func() { h.Expire(1000) }, "c=v d=v"},
		{"receive a write older than an expired one", func() { h.Receive(update("0", 1, 1, "a", "old")) }, "c=v d=v"},
		{"deleting an expired key writes nothing", func() {
			before := len(h.Log)
			if err := m.Delete(ctx, "a"); err != nil || len(h.Log) != before {
				t.Errorf("Delete = %v with %d updates, want nil with 0", err, len(h.Log)-before)
			}
		}, "c=v d=v"},
		{"set again", func() { ttl("a", 2000) }, "a=ttl c=v d=v"},
		{"Update removes the expiry", func() {
			_ = m.Update(ctx, "a", func(old string, ok bool) string { return fmt.Sprint(old, "+") })
			h.Expire(3000)
		}, "a=ttl+ c=v d=v"},
	} {
		step.do()
		if got := mapContents(t, &m); got != step.want {
			t.Fatalf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}

func TestMapExpiryTimes(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	var m model.Map[string]
	if err := m.SetTTL(ctx, "k", "v", time.Second); !errors.Is(err, model.ErrDetached) {
		t.Errorf("write to a detached map = %v, want ErrDetached", err)
	}
	h := testhost.Attach(&m)
	for _, ttl := range []time.Duration{0, -1} {
		if err := m.SetTTL(ctx, "k", "v", ttl); err == nil || !strings.Contains(err.Error(), "TTL") || len(h.Log) > 0 {
			t.Errorf("SetTTL with TTL %v = %v, want a TTL error and no write", ttl, err)
		}
	}
	_ = m.SetTTL(ctx, "k", "v", 90*time.Second)
	u := h.Log[0]
	v, at, ok := m.GetWithExpiry("k")
	if v != "v" || !ok || !at.Equal(u.Time.Time().Add(90*time.Second)) {
		t.Errorf("written at %v: GetWithExpiry = %q, %v, %v; want v, true, 90s later", u.Time, v, ok, at)
	}
	_ = m.SetTTL(ctx, "l", "v", 1)
	if u := h.Log[1]; u.Expires != u.Time+1<<16 { // written in the same millisecond as k
		t.Errorf("TTL of 1ns: written at %v, expires at %v, want 1ms later", u.Time, u.Expires)
	} else if _, at, _ := m.GetWithExpiry("l"); !at.Equal(u.Time.Time().Add(2 * time.Millisecond)) {
		t.Errorf("update expires at %v: GetWithExpiry reports %v, want the next whole millisecond", u.Expires, at)
	}
	_ = m.Set(ctx, "k", "v")
	if _, at, ok := m.GetWithExpiry("k"); !ok || !at.IsZero() {
		t.Errorf("GetWithExpiry without a TTL = %v, %v; want true and the zero time", ok, at)
	}
	if v, at, ok := m.GetWithExpiry("absent"); v != "" || !at.IsZero() || ok {
		t.Errorf("GetWithExpiry of a missing key = %q, %v, %v; want zero values", v, at, ok)
	}
}

// A watch reports an expiry once, and only for a value that it has reported.
func TestWatchExpiry(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	var m model.Map[string]
	h := testhost.Attach(&m)
	ttl := func(key string, ms int) {
		_ = m.SetTTL(ctx, key, "ttl", time.Duration(ms)*time.Millisecond)
	}
	ttl("a", 10)
	ttl("gone", 5)
	h.Expire(7)
	steps := []func(){
		func() { h.Expire(20) },
		func() { ttl("b", 100); h.Expire(200); ttl("c", 300) }, // b expires before it is reported
		func() { _ = m.Set(ctx, "c", "stays"); h.Expire(500) },
		func() { ttl("a", 600); ttl("d", 600) },
		func() { h.Expire(700); _ = m.Set(ctx, "a", "new") },
	}
	var got []string
	for c := range m.Watch(ctx, model.WatchConfig{State: true}) {
		got = append(got, formatChange(c))
		if c.Deleted && c.Time != 0 {
			t.Errorf("expiry of %s has time %v, want 0", c.Key, c.Time)
		}
		for !c.More && len(steps) > 0 {
			steps[0]()
			steps = steps[1:]
			break
		}
	}
	want := []string{"a: → ttl", "a: ttl →", "c: → ttl", "c: ttl → stays", "a: → ttl,", "d: → ttl", "d: ttl →,", "a: ttl → new"}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
}
