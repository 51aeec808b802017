package main

import (
	"flag"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// setEnv sets the variables in a list such as "A=1 B=2" until the test ends.
func setEnv(t *testing.T, list string) {
	t.Helper()
	for entry := range strings.FieldsSeq(list) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
}

func TestEveryFlagHasAVariable(t *testing.T) {
	groups := []string{
		"name=n zone=z bind=127.0.0.2:1 advertise=127.0.0.3:2 http=127.0.0.2:3 allow-host=a,b join=a:1,srv://b.invalid join-timeout=1d " +
			"leave-timeout=2s detector=fast cluster=c key=plain tls-cert=c tls-key=k tls-ca=a tls-shared-name=n access=f flow=off heartbeat=1s remove-after=1h " +
			"dead-margin=2MB exclude-after=1d report-interval=3s max-keys=4 max-watches=6 max-bytes=5kB data=d restore=r refill=true sync=never log-level=warn log-format=json pprof=1",
		"key-file=f max-lag=2s",
	}
	covered := []string{"version"}
	for _, group := range groups {
		var args []string
		for entry := range strings.FieldsSeq(group) {
			args = append(args, "-"+entry)
		}
		want, err := parseFlags(args)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(args[0], func(t *testing.T) {
			for entry := range strings.FieldsSeq(group) {
				name, value, _ := strings.Cut(entry, "=")
				t.Setenv(flagutil.Variable(name), " \""+value+"\"\r\n")
			}
			got, err := parseFlags(nil)
			covered, got.env = append(covered, got.env...), nil
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("from variables: %+v, %v\nfrom flags: %+v", got, err, want)
			}
		})
	}
	flagSet(new(options), new(rawFlags)).VisitAll(func(f *flag.Flag) {
		if !slices.Contains(covered, f.Name) {
			t.Errorf("-%s was not set from its variable", f.Name)
		}
		if serviceVariable.MatchString(flagutil.Variable(f.Name)) {
			t.Errorf("Kubernetes may set the variable of -%s", f.Name)
		}
	})
}

func TestFlagsOverrideVariables(t *testing.T) {
	setEnv(t, "KV_NAME=env KV_JOIN=env:1 KV_PPROF=true KV_MAX_KEYS=invalid KV_KEY=plain KV_DETECTOR=wan")
	o, err := parseFlags([]string{"-name", "flag", "-join", "flag:1", "-pprof=false", "-max-keys", "0", "-key-file", "f"})
	if err != nil || o.name != "flag" || !slices.Equal(o.join, []string{"flag:1"}) || o.pprof || o.keys != nil || len(o.warnings) > 0 ||
		o.detector != gossip.DetectorWAN() {
		t.Errorf("options = %+v, %v; want the flags, the detector from the environment, and no warnings", o, err)
	}
}

func TestErrorsNameVariables(t *testing.T) {
	busy := kvtest.Listen(t).Addr().String()
	for _, tt := range []struct {
		env, args string
		code      int
		want      string
	}{
		{"KV_MAX_KEYS=many", "", 2, "KV_MAX_KEYS: invalid value"},
		{"KV_MAX_KEYS=-1", "", 2, "KV_MAX_KEYS: want 0 or more"},
		{"KV_PPROF=yes", "", 2, "KV_PPROF: want true or false"},
		{"KV_SYNC=never", "", 2, "KV_SYNC: needs -data"},
		{"KV_KEY=secret", "", 2, "KV_KEY: not hexadecimal"},
		{"KV_KEY=secret KV_KEY_FILE=f", "", 2, "KV_KEY: cannot be combined with KV_KEY_FILE"},
		{"KV_TLS_KEY=k", "", 2, "-tls-cert and KV_TLS_KEY: must be set together"},
		{"KV_HTTP=http://me:secret@127.0.0.1:1", "", 2, "KV_HTTP: an address cannot contain"},
		{"KV_LOG_FORMAT=json KV_DETECTOR=x", "", 2, `"level":"ERROR","msg":"exiting","error":"KV_DETECTOR: want`},
		{"KV_HTTP=" + busy, "-bind 127.0.0.1:0", 1, "KV_HTTP: listen"},
		{"KV_BIND=" + busy, "-http 127.0.0.1:0 -log-level error", 1, "KV_BIND: listen"},
		{"KV_TIMEOUT=5", "get k", 2, "KV_TIMEOUT: invalid value: want a duration"},
		{"KV_TIMEOUT=0s", "get k", 2, "KV_TIMEOUT: want more than 0"},
	} {
		t.Run(tt.env, func(t *testing.T) {
			setEnv(t, tt.env)
			if _, stderr, code := runHere(t, strings.Fields(tt.args)...); code != tt.code || !strings.Contains(stderr, tt.want) || strings.Contains(stderr, "secret") {
				t.Errorf("kv %s = %d, %q; want %d and %q", tt.args, code, stderr, tt.code, tt.want)
			}
		})
	}
}

// Variables that are not meant for the daemon change nothing, and at most cause a warning.
func TestIgnoredVariables(t *testing.T) {
	for _, tt := range []struct{ env, args, warning string }{
		{"KV_PORT=tcp://127.0.0.2:8080 KV_SERVICE_HOST=127.0.0.2 KV_SERVICE_PORT=8080 KV_SERVICE_PORT_HTTP=8080 KV_PORT_8080_TCP_ADDR=127.0.0.2", "", ""},
		{"KV_HTTP_PORT=tcp://127.0.0.2:80 KV_PEERS_SERVICE_HOST=127.0.0.2 KV_PEERS_PORT_7946_UDP=udp://127.0.0.2:7946", "", ""},
		{"KV_TOKEN=secret KV_JSON=true KV_TIMEOUT=1s KV_CONFIRM=all KV_VERSION=1.2.3 KV_NAME= KV_HTTP=", "", ""},
		{"KV_TLS_CA=ca.pem", "", "gossip does not use TLS"},
		{"KV_TLS_CA=ca.pem KV_TLS_CERT=client.pem KV_TLS_KEY=client-key.pem", "-tls-cert c -tls-key k", "gossip does not use TLS"},
		{"KV_ACCESS=", "", "KV_ACCESS is empty"},
		{"KV_KYE=secret", "", "KV_KYE"},
	} {
		want, _ := parseFlags(strings.Fields(tt.args))
		t.Run(tt.env, func(t *testing.T) {
			setEnv(t, tt.env)
			got, err := parseFlags(strings.Fields(tt.args))
			warnings := strings.Join(got.warnings, "\n")
			if len(got.warnings) != min(len(tt.warning), 1) || !strings.Contains(warnings, tt.warning) || strings.Contains(warnings, "secret") {
				t.Errorf("warnings = %q, want %q", warnings, tt.warning)
			}
			if got.warnings = nil; err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("options = %+v, %v; want %+v", got, err, want)
			}
		})
	}
}

// A comment after a value stays part of it, but causes a warning.
func TestCommentInVariable(t *testing.T) {
	for value, want := range map[string]bool{"prod # main": true, "prod #main": true, "prod#1": false} {
		t.Setenv("KV_CLUSTER", value)
		o, err := parseFlags(nil)
		warns := strings.Contains(strings.Join(o.warnings, "\n"), "KV_CLUSTER includes a #")
		if err != nil || o.cluster != value || warns != want {
			t.Errorf("KV_CLUSTER=%s: got %q, %q, %v; want the same value, and a warning: %t", value, o.cluster, o.warnings, err, want)
		}
	}
}

// Commands work in the environment of their daemon.
func TestCommandsUseVariables(t *testing.T) {
	addr, _ := serveDaemon(t)
	setEnv(t, "KV_DATA=d KV_KEY=x KV_JSON=true KV_TTL=1h KV_HTTP="+strings.Replace(addr, "127.0.0.1", "0.0.0.0", 1))
	runHere(t, "put", "k", "v")
	if stdout, stderr, _ := runHere(t, "get", "k"); !strings.Contains(stdout, `"value":"dg==","ttl":"`) {
		t.Errorf("with KV_HTTP=%s, get printed %q, %q; want JSON with a TTL", os.Getenv("KV_HTTP"), stdout, stderr)
	}
	if stdout, stderr, _ := runHere(t, "get", "k", "-json=false"); stdout != "v" {
		t.Errorf("get -json=false printed %q, %q; want v", stdout, stderr)
	}
}

func TestHelpShowsNoVariables(t *testing.T) {
	setEnv(t, "KV_KEY=s3cret KV_TOKEN=s3cret KV_HTTP=http://me:s3cret@127.0.0.1 KV_MAX_KEYS=s3cret")
	for _, args := range []string{"help", "-help", "help get", "-version"} {
		if stdout, stderr, code := runHere(t, strings.Fields(args)...); code != 0 || strings.Contains(stdout+stderr, "s3cret") {
			t.Errorf("kv %s = %d, %q, %q; want 0 and no secret", args, code, stdout, stderr)
		}
	}
}
