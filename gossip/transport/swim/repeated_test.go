package swim

import (
	"bytes"
	"testing"
	"time"
)

// What tells of a change of membership is let in once: again only after a while, or when it may say
// something new. All else is let in always.
func TestRepeated(t *testing.T) {
	t.Parallel()
	alive, dead := []byte{typeAlive, 1}, []byte{typeDead, 1}
	user, ping := []byte{typeUser, 1}, []byte{typePing, 1}
	now := time.Unix(1000, 0)
	r := newRepeated()
	for i, tt := range []struct {
		after time.Duration
		stale bool
		says  [][]byte
		want  []byte // what is let in
	}{
		{says: [][]byte{user, alive}, want: compound([][]byte{user, alive})},
		{says: [][]byte{alive, user, dead}, want: compound([][]byte{user, dead})},
		{says: [][]byte{user, dead, alive}, want: user},
		{says: [][]byte{alive, dead}},
		{says: [][]byte{ping, ping}, want: compound([][]byte{ping, ping})},
		{says: [][]byte{alive}},
		{says: [][]byte{alive}, stale: true, want: alive},
		{says: [][]byte{alive}},
		{says: [][]byte{alive}, after: dedupWindow, want: alive},
	} {
		now = now.Add(tt.after)
		if tt.stale {
			r.stale.Store(true)
		}
		msg := tt.says[0]
		if len(tt.says) > 1 {
			msg = compound(tt.says)
		}
		got := r.strip(now, msg)
		if !bytes.Equal(got, tt.want) {
			t.Errorf("step %d: %v is let in of %v, want %v", i, got, msg, tt.want)
		}
		r.note(got)
	}
}

// What is cut off is left to whoever refuses it.
func TestRepeatedIsCutOff(t *testing.T) {
	t.Parallel()
	r, whole := newRepeated(), compound([][]byte{{typeAlive, 1}, {typeDead, 2}})
	r.note(whole)
	for n := 1; n < len(whole); n++ {
		if got := r.strip(time.Time{}, whole[:n]); !bytes.Equal(got, whole[:n]) {
			t.Errorf("%d of %d bytes: %v is left", n, len(whole), got)
		}
	}
}
