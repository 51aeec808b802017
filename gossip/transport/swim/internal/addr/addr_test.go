package addr

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for _, tt := range []struct{ bind, advertise, seed, field, cause string }{
		{":0", "", " [::1] ", "", ""},
		{"0.0.0.0:1", "node.example:0", ":1", "", ""},
		{"localhost", "", "a", "Bind", "missing port"},
		{"[fe80::1]:1", "", "a", "Bind", "link-local"},
		{":0", "0.0.0.0:1", "a", "Advertise", "wildcard"},
		{":0", "", ":0", "Join", "empty address"},
		{":0", "", "a:65536", "Join", "port must be"},
		{":0", "", "1.2.3.256", "Join", "neither an IP address"},
	} {
		field, err := Check(tt.bind, tt.advertise, []string{tt.seed})
		if field != tt.field || (err == nil) != (field == "") || err != nil && !strings.Contains(err.Error(), tt.cause) {
			t.Errorf("Check(%q, %q, %q) = %q, %v; want %q, %q", tt.bind, tt.advertise, tt.seed, field, err, tt.field, tt.cause)
		}
	}
}
