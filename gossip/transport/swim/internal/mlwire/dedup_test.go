package mlwire

import (
	"bytes"
	"testing"
	"time"
)

// An announcement of a change passes once, and again only after the window or Invalidate. All other
// messages always pass.
func TestDedup(t *testing.T) {
	t.Parallel()
	alive, dead := []byte{typeAlive, 1}, []byte{typeDead, 1}
	user, ping := []byte{typeUser, 1}, []byte{typePing, 1}
	now := time.Unix(1000, 0)
	r := NewDedup()
	for i, tt := range []struct {
		after time.Duration
		stale bool
		parts [][]byte
		want  []byte
	}{
		{parts: [][]byte{user, alive}, want: compound([][]byte{user, alive})},
		{parts: [][]byte{alive, user, dead}, want: compound([][]byte{user, dead})},
		{parts: [][]byte{user, dead, alive}, want: user},
		{parts: [][]byte{alive, dead}},
		{parts: [][]byte{ping, ping}, want: compound([][]byte{ping, ping})},
		{parts: [][]byte{alive}},
		{parts: [][]byte{alive}, stale: true, want: alive},
		{parts: [][]byte{alive}},
		{parts: [][]byte{alive}, after: dedupWindow, want: alive},
	} {
		now = now.Add(tt.after)
		if tt.stale {
			r.Invalidate()
		}
		msg := tt.parts[0]
		if len(tt.parts) > 1 {
			msg = compound(tt.parts)
		}
		got := r.Strip(now, msg)
		if !bytes.Equal(got, tt.want) {
			t.Errorf("step %d: Strip(%v) = %v, want %v", i, msg, got, tt.want)
		}
		r.Add(got)
	}
}

// A truncated message passes unchanged, so that CheckPacket rejects it.
func TestDedupTruncated(t *testing.T) {
	t.Parallel()
	r, whole := NewDedup(), compound([][]byte{{typeAlive, 1}, {typeDead, 2}})
	r.Add(whole)
	for n := 1; n < len(whole); n++ {
		if got := r.Strip(time.Time{}, whole[:n]); !bytes.Equal(got, whole[:n]) {
			t.Errorf("Strip(%v) = %v, want it unchanged", whole[:n], got)
		}
	}
}

// Judging news can wait for memberlist, so other packets must pass meanwhile. If Invalidate is called
// during that time, the news is judged again when it is repeated.
func TestDedupWhileJudging(t *testing.T) {
	t.Parallel()
	d, now := NewDedup(), time.Unix(1000, 0)
	a, b := Failure("a", 1), Failure("b", 1)
	passes := func(msg []byte, meanwhile func()) bool {
		msg, err := d.Filter(now, msg, 1400, func(News) bool {
			meanwhile()
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
		return msg != nil
	}
	nothing := func() {}
	passes(a, func() {
		d.Invalidate()
		if !passes(b, nothing) {
			t.Error("other news does not pass")
		}
	})
	if !passes(a, nothing) {
		t.Error("news that was judged during Invalidate does not pass again")
	}
	if passes(a, nothing) {
		t.Error("repeated news passes")
	}
}
