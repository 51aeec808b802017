package main

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func TestBadFlags(t *testing.T) {
	tests := []struct {
		args []string
		want string // part of the error
	}{
		{[]string{"-nonsense"}, "nonsense"},
		{[]string{"-name"}, "name"},
		{[]string{"more"}, "unknown command"},
		{[]string{"-version", "more"}, "argument 2 is neither"},
		{[]string{"-name", ""}, "-name"},
		{[]string{"-name", "two words"}, "-name"},
		{[]string{"-name", "line\nbreak"}, "-name"},
		{[]string{"-name", strings.Repeat("n", maxName+1)}, "129 bytes"},
		{[]string{"-cluster", ""}, "-cluster"},
		{[]string{"-cluster", strings.Repeat("c", maxName+1)}, "-cluster"},
		{[]string{"-key", "secret"}, "-key: not hexadecimal"},
		{[]string{"-key", "abc"}, "-key"},
		{[]string{"-key", "00112233"}, "-key: 4 bytes"},
		{[]string{"-key", strings.Repeat("0f", 16) + ",,plain"}, "-key: key 2: 0 bytes"},
		{[]string{"-key", ",plain"}, "-key: key 1 is empty"},
		{[]string{"-key", " , "}, "-key: has only separators"},
		{[]string{"-key", "plain,secret"}, "-key: key 2: not hexadecimal"},
		{[]string{"-key", "plain", "-key-file", "f"}, "-key-file"},
		{[]string{"-bind", "nowhere"}, "-bind"},
		{[]string{"-bind", "127.0.0.1:port"}, "-bind"},
		{[]string{"-bind", "127.0.0.1:65536"}, "-bind"},
		{[]string{"-bind", "127.0.0.1:-1"}, "-bind"},
		{[]string{"-bind", "300.0.0.1:7946"}, "-bind"},
		{[]string{"-bind", "eth0 :7946"}, "-bind"},
		{[]string{"-advertise", "10.0.0.1 7946"}, "-advertise"},
		{[]string{"-http", "Ethernet 2:8080"}, "-http"},
		{[]string{"-http", "8080"}, "-http"},
		{[]string{"-http", "localhost/path:1"}, "-http"},
		{[]string{"-zone", strings.Repeat("z", 65)}, "-zone"},
		{[]string{"-zone", "a\nb"}, "-zone"},
		{[]string{"-advertise", "127.0.0.1:0"}, "-advertise"},
		{[]string{"-advertise", "0.0.0.0:7946"}, "-advertise"},
		{[]string{"-join", "127.0.0.1:1,,127.0.0.1:2"}, "-join"},
		{[]string{"-join", "127.0.0.1:0"}, "-join"},
		{[]string{"-join", "7946"}, "-join"},
		{[]string{"-join", "somewhere", "-bind", ":0"}, "needs a port"},
		{[]string{"-join", "ftp://somewhere:1"}, "not a valid http or https URL"},
		{[]string{"-http", "https://127.0.0.1:1"}, "needs -tls-cert"},
		{[]string{"-http", "http://127.0.0.1:1", "-tls-cert", "c", "-tls-key", "k"}, "serves HTTPS"},
		{[]string{"-http", "http://127.0.0.1:1/v1"}, "cannot have a path"},
		{[]string{"-http", "http://me:secret@127.0.0.1:1"}, "password"},
		{[]string{"-allow-host", "*.example"}, "-allow-host"},
		{[]string{"-allow-host", ".example"}, "-allow-host"},
		{[]string{"-json", "gte", "k"}, "unknown command"},
		{[]string{"-name", "a", "members"}, "not defined: -name"},
		{[]string{"-json"}, "not defined: -json"},
		{[]string{"-join-timeout", "0s"}, "-join-timeout: want more than 0, got 0s"},
		{[]string{"-leave-timeout", "-1s"}, "-leave-timeout: want 0 or more, got -1s"},
		{[]string{"-log-level", "loud"}, "-log-level"},
		{[]string{"-log-format", "xml"}, "-log-format: want text or json"},
		{[]string{"-detector", "slow"}, "-detector: want lan, wan or fast"},
		{[]string{"-join", "srv://"}, "must be followed by a DNS name"},
		{[]string{"-join", "srv://kv.invalid:7946"}, "without a port"},
		{[]string{"-join", "srv://me:secret@kv.invalid"}, "password"},
		{[]string{"-flow", "on"}, "-flow: want quota, aimd or off"},
		{[]string{"-flow", ""}, "-flow"},
		{[]string{"-max-lag", "-1s"}, "-max-lag: want 0, or at least 1s, got -1s"},
		{[]string{"-max-lag", "10ms"}, "-max-lag: want 0, or at least 1s, got 10ms"},
		{[]string{"-max-lag", "2s", "-flow", "off"}, "-max-lag: cannot be combined with -flow off"},
		{[]string{"-heartbeat", "15"}, "heartbeat"},
		{[]string{"-heartbeat", "0s"}, "-heartbeat: want 100ms to 1h0m0s, got 0s"},
		{[]string{"-heartbeat", "-15s"}, "-heartbeat"},
		{[]string{"-heartbeat", "99ms"}, "-heartbeat"},
		{[]string{"-heartbeat", "61m"}, "-heartbeat"},
		{[]string{"-dead-margin", "0"}, "-dead-margin: want more than 0, got 0"},
		{[]string{"-remove-after", "10"}, "remove-after"},
		{[]string{"-remove-after", "999ms"}, "-remove-after: want 1s or more, got 999ms"},
		{[]string{"-exclude-after", "10"}, "exclude-after"},
		{[]string{"-exclude-after", "-1h"}, "-exclude-after: want 0, or at least -remove-after (10m0s), got -1h0m0s"},
		{[]string{"-exclude-after", "9m"}, "-exclude-after: want 0, or at least -remove-after (10m0s), got 9m0s"},
		{[]string{"-exclude-after", "29s", "-remove-after", "1s"}, "-exclude-after: want 0, or at least three times -report-interval (10s), got 29s"},
		{[]string{"-report-interval", "99ms"}, "-report-interval: want 100ms or more, got 99ms"},
		{[]string{"-max-keys", "-1"}, "-max-keys: want 0 or more, got -1"},
		{[]string{"-max-watches", "0"}, "-max-watches: want 1 or more, got 0"},
		{[]string{"-max-keys", "many"}, "-max-keys"},
		{[]string{"-max-bytes", "-1"}, "-max-bytes: want 0 or more, got -1"},
		{[]string{"-max-bytes", "1GX"}, "-max-bytes"},
		{[]string{"-data", "d", "-sync", "often"}, "-sync: want always, interval or never"},
		{[]string{"-http", ":8080"}, "-access is required"},
		{[]string{"-http", "0.0.0.0:8080", "-access", ""}, "-access is required"},
		{[]string{"-http", "kv.invalid:8080", "-allow-host", "kv.invalid"}, "-access is required"},
		{[]string{"-http", "[::]:8080", "-tls-cert", "c", "-tls-key", "k"}, "-access is required"},
		{[]string{"-sync", "never"}, "-sync: needs -data"},
		{[]string{"-restore", "file"}, "-restore: needs -data"},
		{[]string{"-tls-cert", "c"}, "-tls-cert and -tls-key: must be set together"},
		{[]string{"-tls-ca", "a", "-tls-key", "k"}, "-tls-cert and -tls-key: must be set together"},
		{[]string{"-tls-shared-name", "n", "-tls-cert", "c", "-tls-key", "k"}, "-tls-shared-name: needs -tls-ca"},
		{[]string{"-tls-ca", "a"}, "-tls-ca: needs -tls-cert and -tls-key"},
	}
	for _, tt := range tests {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), tt.args, &stdout, &stderr)
		line := stderr.String()
		if code != 2 || stdout.Len() > 0 || strings.Count(line, "\n") != 1 || !strings.Contains(line, tt.want) {
			t.Errorf("kv %.60q = %d, stdout %q, stderr %q; want 2 and one line with %q", tt.args, code, stdout.String(), line, tt.want)
		}
		if strings.Contains(line, "secret") {
			t.Errorf("kv %q prints the key: %q", tt.args, line)
		}
	}
}

func TestGoodFlags(t *testing.T) {
	o, err := parseFlags([]string{
		"-name", "a", "-bind", ":0", "-http", "[::1]:0", "-advertise", "node.example:7946",
		"-join", "127.0.0.1:7946, [::1]:7947,db-1.example:7946", "-key", strings.Repeat("0f", 32), "-log-level", "debug",
		"-heartbeat", "100ms", "-remove-after", "1m", "-report-interval", "2s", "-flow", "aimd", "-max-keys", "5", "-max-bytes", "5000000000",
		"-dead-margin", "1GiB",
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(o.join) != 3 || o.join[1] != "[::1]:7947" || len(o.keys) != 1 || len(o.keys[0]) != 32 || o.level != -4 || o.cluster != "kv" ||
		o.heartbeat != 100*time.Millisecond || o.removeAfter != time.Minute || o.reportInterval != 2*time.Second ||
		o.flow != gossip.FlowAIMD || o.maxKeys != 5 || o.maxBytes != 5e9 || o.deadMargin != 1<<30 {
		t.Errorf("options = %+v, which do not match the flags", o)
	}
	host, err := os.Hostname()
	if err != nil {
		t.Skip("no host name: ", err) // there is no default name to test
	}
	if o, err := parseFlags(nil); err != nil || o.name != host || o.heartbeat != 15*time.Second || o.flow != gossip.FlowQuota {
		t.Errorf("default name and heartbeat = %q, %v, %v; want %q, 15 s", o.name, o.heartbeat, err, host)
	}
}

func TestAddressFlags(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want string // bind, advertise, http, and join
	}{
		{[]string{"-join", "a:1", "-join", "b:2,c:3"}, "127.0.0.1:7946  127.0.0.1:8080 [a:1 b:2 c:3]"},
		{[]string{"-join", "a:1 b:2\nc:3, :4,"}, "127.0.0.1:7946  127.0.0.1:8080 [a:1 b:2 c:3 :4]"},
		{[]string{"-join", "a:1", "-join", " "}, "127.0.0.1:7946  127.0.0.1:8080 [a:1]"},
		{[]string{"-join", "a,::1,[::2],http://b:2/,http://c"}, "127.0.0.1:7946  127.0.0.1:8080 [a:7946 [::1]:7946 [::2]:7946 b:2 c:7946]"},
		{[]string{"-bind", ":0", "-join", "SRV://_gossip._tcp.kv.invalid/,b:1"}, ":0  127.0.0.1:8080 [srv://_gossip._tcp.kv.invalid b:1]"},
		{[]string{"-bind", ":9", "-advertise", "a", "-join", "b"}, ":9 a:9 127.0.0.1:8080 [b:9]"},
		{[]string{"-bind", "Ethernet 2:9", "-advertise", "Local Area Connection* 2"}, "Ethernet 2:9 Local Area Connection* 2:9 127.0.0.1:8080 []"},
		{[]string{"-bind", "::1", "-http", "localhost"}, "[::1]:7946  localhost:8080 []"},
		{[]string{"-http", "HTTP://[::1]:9/"}, "127.0.0.1:7946  [::1]:9 []"},
		{[]string{"-http", "https://a", "-access", "f", "-tls-cert", "c", "-tls-key", "k"}, "127.0.0.1:7946  a:443 []"},
	} {
		o, err := parseFlags(tt.args)
		if got := fmt.Sprintf("%s %s %s %v", o.bind, o.advertise, o.http, o.join); err != nil || got != tt.want {
			t.Errorf("kv %q: got %q, %v; want %q", tt.args, got, err, tt.want)
		}
	}
}

func TestUnitsAndListsInFlags(t *testing.T) {
	o, err := parseFlags([]string{"-remove-after", "1d", "-join-timeout", "2d", "-leave-timeout", "3d", "-report-interval", "4d",
		"-max-bytes", "100MB", "-key", strings.Repeat("0f", 16) + " plain,", "-allow-host", "A.example.,b:80", "-allow-host", "https://c"})
	const day = 24 * time.Hour
	if err != nil || o.removeAfter != day || o.joinTimeout != 2*day || o.leaveTimeout != 3*day || o.reportInterval != 4*day || o.maxBytes != 1e8 ||
		len(o.keys) != 2 || !slices.Equal(o.hosts, []string{"a.example", "b", "c"}) || len(o.warnings) > 0 {
		t.Errorf("options = %+v, %v; want the values of the flags, and no warnings", o, err)
	}
}

func TestFlagWarnings(t *testing.T) {
	secret := strings.Repeat("0f", 16)
	type test struct {
		args []string
		want string // part of the only warning; empty for none
	}
	tests := []test{
		{[]string{"-join", "a:1", "-join", "b:1", "-data", "d", "-refill"}, ""},
		{[]string{"-data", "d", "-data", "d"}, ""},
		{[]string{"-data", "d", "--data=e"}, "-data is given more than once"},
		{[]string{"-key", secret, "-key", "plain"}, "-key is given more than once"},
		{[]string{"-max-keys", "1", "-max-keys", "2"}, "-max-keys is given more than once"},
		{[]string{"-data", "d", "-refill", "-refill=false"}, "-refill is given more than once"},
		{[]string{"-data", " "}, "-data has an empty value"},
		{[]string{"-join", "http://a:8080"}, "gossip does not use HTTP"},
		{[]string{"-join", "a", "-bind", ":7947"}, "using 7947"},
	}
	for name := range strings.FieldsSeq("-key -key-file -zone -access -data -join -advertise -restore -tls-cert -tls-key -tls-ca -tls-shared-name -allow-host") {
		tests = append(tests, test{[]string{name, ""}, name + " has an empty value"})
	}
	for _, tt := range tests {
		o, err := parseFlags(tt.args)
		got := strings.Join(o.warnings, "\n")
		if err != nil || len(o.warnings) != min(len(tt.want), 1) || !strings.Contains(got, tt.want) || strings.Contains(got, secret) {
			t.Errorf("kv %q warns %q, %v; want %q", tt.args, got, err, tt.want)
		}
	}
}
