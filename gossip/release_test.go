//go:build long || race

package gossip

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

func TestReleaseOf(t *testing.T) {
	for _, test := range []struct {
		member transport.Member
		want   string
	}{
		{transport.Member{Self: true}, Release},
		{transport.Member{}, ""},
		{transport.Member{Release: "0.1"}, "0.1"},
		{transport.Member{Format: uint8(message.FormatProofs)}, "0.2"},
		{transport.Member{Format: uint8(message.FormatJoin)}, ""}, // not the newest format of any release
		{transport.Member{Format: uint8(message.FormatPrefixes)}, "0.3"},
		{transport.Member{Format: uint8(message.FormatPrunings)}, ""}, // 0.4 or later
		{transport.Member{Format: uint8(message.FormatPrunings), Release: "0.4"}, "0.4"},
		{transport.Member{Format: uint8(message.Formats)}, ">" + Release},
	} {
		if got := releaseOf(test.member); got != test.want {
			t.Errorf("releaseOf(%+v) = %q, want %q", test.member, got, test.want)
		}
	}
}
