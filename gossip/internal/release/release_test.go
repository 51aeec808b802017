package release

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

func TestOf(t *testing.T) {
	for _, test := range []struct {
		member    transport.Member
		isBuiltIn bool
		want      string
	}{
		{transport.Member{Self: true}, false, Current},
		{transport.Member{}, false, ""},
		{transport.Member{}, true, "0.1"},
		{transport.Member{Format: 5}, true, "0.2"},
		{transport.Member{Format: 6}, true, ""}, // not the newest format of any release
		{transport.Member{Format: 7}, false, "0.3"},
		{transport.Member{Format: uint8(message.Formats - 1)}, true, Current},
		{transport.Member{Format: uint8(message.Formats)}, true, ">" + Current},
	} {
		if got := Of(test.member, test.isBuiltIn); got != test.want {
			t.Errorf("Of(%+v, %v) = %q, want %q", test.member, test.isBuiltIn, got, test.want)
		}
	}
}
