//go:build long

package oldpeers

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// memberList is a transport that only lists its members, and discards what it is given to send.
type memberList struct {
	transport.Transport
	members []transport.Member
}

func (l *memberList) Members() ([]transport.Member, <-chan struct{}) { return l.members, nil }
func (*memberList) Send(string, transport.Channel, []byte) error     { return nil }

// A refused member that is removed without ever being upgraded leaves nothing behind.
func TestRemovedSenderIsForgotten(t *testing.T) {
	list := &memberList{members: []transport.Member{{Name: "old", State: transport.Alive}}}
	tracker := New(list, "new")
	tracker.NoteRefused("old")
	if got := tracker.Problems(); len(got) != 1 {
		t.Fatalf("Problems = %v, want one for the member", got)
	}

	list.members = nil
	if got := tracker.Problems(); len(got) != 0 {
		t.Errorf("Problems after the removal = %v, want none", got)
	}
	if len(tracker.senders) != 0 || tracker.hasSenders.Load() {
		t.Errorf("senders = %v, and hasSenders = %t; want none", tracker.senders, tracker.hasSenders.Load())
	}
}
