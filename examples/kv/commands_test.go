package main

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

// The status names the nodes that collection waits for, if there is anything to collect.
func TestStatusRowsWaitingFor(t *testing.T) {
	for keys, want := range map[debug.Space]bool{{Keys: 1}: false, {Tombstones: 1}: true, {Expired: 1}: true} {
		rows := statusRows(debug.Status{
			Spaces:     map[string]debug.Space{space: keys},
			Collection: debug.Collection{Waiting: []string{"no majority"}, WaitingFor: []string{"b", "c"}},
		})
		for _, row := range [][]string{{"waiting for", "b, c"}, {"kept for", "no majority"}} {
			if got := slices.ContainsFunc(rows, func(r []string) bool { return slices.Equal(r, row) }); got != want {
				t.Errorf("%+v: has row %q = %v, want %v; rows: %q", keys, row, got, want, rows)
			}
		}
	}
}

// Without -http, a command uses KV_HTTP, or else the default address of a daemon.
func TestDefaultAddr(t *testing.T) {
	daemon, err := parseFlags([]string{"-name", "a"})
	if err != nil {
		t.Fatal(err)
	}
	for variable, want := range map[string]string{"": daemon.http, "node.example:80": "node.example:80"} {
		t.Setenv(nodeVar, variable)
		var c caller
		if err := c.parse(command{}, nil); err != nil || c.addr != want {
			t.Errorf("%s=%s: %q, %v; want %q", nodeVar, variable, c.addr, err, want)
		}
	}
}

// A command with incomplete TLS flags or variables is a usage error.
func TestIncompleteTLS(t *testing.T) {
	base, _ := serveAPI(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a watch would otherwise never end
	for _, cmd := range commands {
		args := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(cmd.args))
		for _, tt := range []struct{ variable, flags, want string }{
			{"", "-tls-cert c", "must be set together"},
			{"", "-tls-key k -tls-ca a", "must be set together"},
			{"", "-tls-cert c -tls-key k", "also need -tls-ca"},
			{envCert, "-tls-ca a", envCert},
		} {
			t.Run(cmd.name+" "+tt.variable+tt.flags, func(t *testing.T) {
				if tt.variable != "" {
					t.Setenv(tt.variable, "c")
				}
				var stdout, stderr bytes.Buffer
				code := runCommand(ctx, slices.Concat([]string{cmd.name, "-http", strings.TrimPrefix(base, "http://")}, strings.Fields(tt.flags), args), nil, &stdout, &stderr)
				if code != exitUsage || !strings.Contains(stderr.String(), tt.want) {
					t.Errorf("%d, %s; want %s", code, &stderr, tt.want)
				}
			})
		}
	}
}

// A command fails if it cannot write its output.
func TestFullDisk(t *testing.T) {
	base, _ := serveAPI(t)
	t.Setenv(nodeVar, strings.TrimPrefix(base, "http://"))
	call(t, "PUT", base+"/v1/kv/k", []byte("v"))
	for _, args := range []string{"get k", "get k -json", "members", "members -json", "status", "watch", "watch -json"} {
		var stderr bytes.Buffer
		if code := runCommand(t.Context(), strings.Fields(args), nil, fullDisk{}, &stderr); code != 1 || !strings.Contains(stderr.String(), errFull.Error()) {
			t.Errorf("kv %s = %d: %s", args, code, stderr.String())
		}
	}
}

var errFull = errors.New("the disk is full")

// fullDisk is a writer that always fails.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errFull }

func TestCommandHelp(t *testing.T) {
	var all bytes.Buffer
	usage(&all)
	for _, cmd := range commands {
		if !strings.Contains(all.String(), "\n  "+cmd.name+" ") {
			t.Errorf("kv -help does not list %s", cmd.name)
		}
		var stdout, stderr bytes.Buffer
		code := runCommand(t.Context(), []string{cmd.name, "-help"}, nil, &stdout, &stderr)
		if code != 0 || !strings.HasPrefix(stdout.String(), "usage: kv "+cmd.name+" [flags]") || stderr.Len() > 0 {
			t.Errorf("kv %s -help = %d, %q, %q", cmd.name, code, stdout.String(), stderr.String())
		}
	}
}
