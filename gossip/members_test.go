//go:build long || race

// CI runs these tests only with the race detector.

package gossip

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

func TestMemberLive(t *testing.T) {
	for state, want := range map[transport.State]bool{
		transport.Alive: true, transport.Suspect: true, transport.Failed: false, transport.Left: false, transport.Left + 1: false,
	} {
		m := Member{State: state, Draining: true}
		if got := m.Live(); got != want {
			t.Errorf("Live() of a draining member in state %v = %t, want %t", state, got, want)
		}
	}
}

func TestMemberEventsTimeline(t *testing.T) {
	member := func(name string, s transport.State) transport.Member { return transport.Member{Name: name, State: s} }
	a, b := member("a", transport.Alive), member("b", transport.Alive)
	seen := seenMembers{map[string]Member{}, func(m transport.Member) Member { return Member{Member: m} }}
	for i, step := range []struct {
		changed   []transport.Member
		forgotten []string
		want      string
	}{
		{[]transport.Member{{Name: "me", Self: true}}, nil, "me+alive"},
		{[]transport.Member{b, a}, nil, "a+alive b+alive"},
		{nil, nil, ""},
		{[]transport.Member{member("a", transport.Failed), member("b", transport.Suspect)}, nil, "a:alive>failed b:alive>suspect"},
		{[]transport.Member{b}, []string{"a"}, "b:suspect>alive"}, // forgetting a failed member is no event
		{[]transport.Member{a}, []string{"b"}, "a+alive b:alive>left"},
		{[]transport.Member{member("a", transport.Left)}, nil, "a:alive>left"},
		{nil, []string{"a"}, ""},
		{[]transport.Member{a}, nil, "a+alive"},
	} {
		var got []string
		for _, e := range seen.update(transport.Changes{Members: step.changed, Forgotten: step.forgotten}, false) {
			if e.Joined {
				got = append(got, e.Name+"+"+e.State.String())
			} else {
				got = append(got, e.Name+":"+e.Before.String()+">"+e.State.String())
			}
		}
		if s := strings.Join(got, " "); s != step.want {
			t.Errorf("step %d: events %q, want %q", i, s, step.want)
		}
	}
	if got, want := slices.Sorted(maps.Keys(seen.byName)), []string{"a", "me"}; !slices.Equal(got, want) {
		t.Errorf("remembered members %q, want %q", got, want)
	}
}

// The event for a live member that the transport forgets has no metadata.
func TestForgottenMemberHasNoMetadata(t *testing.T) {
	seen := seenMembers{map[string]Member{}, func(m transport.Member) Member { return Member{Member: m, Metadata: []byte("web")} }}
	seen.update(transport.Changes{Members: []transport.Member{{Name: "a"}}}, false)
	got := seen.update(transport.Changes{Forgotten: []string{"a"}}, false)
	if len(got) != 1 || got[0].State != transport.Left || got[0].Metadata != nil {
		t.Errorf("events %+v, want one that says left, without metadata", got)
	}
}
