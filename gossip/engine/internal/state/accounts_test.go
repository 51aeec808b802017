package state

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// An entry with version 0 vouches for nothing, whereas a missing entry vouches for the whole
// vector.
func TestAccountCovers(t *testing.T) {
	entry := func(dot string) clock.Entry { return clock.Entry(parseDot(dot)) }
	ack := &message.Message{Account: &message.Account{Below: []clock.Entry{entry("a0"), entry("b2")}}}
	account := AccountOf(vectorOf("a5,b5,c5"), ack)

	for dot, want := range map[string]bool{"a1": false, "b2": true, "b3": false, "c5": true, "c6": false} {
		if got := account.Covers(parseDot(dot)); got != want {
			t.Errorf("Covers(%s) = %t, want %t", dot, got, want)
		}
	}
}
