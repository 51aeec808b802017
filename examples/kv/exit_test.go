package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func TestUnitRestartsOnlyAfterFailures(t *testing.T) {
	unit, err := os.ReadFile("deploy/kv.service")
	if want := fmt.Sprintf("\nRestartPreventExitStatus=%d\n", exitReplaced); err != nil || !strings.Contains(strings.ReplaceAll(string(unit), "\r", ""), want) {
		t.Errorf("kv.service lacks %q; error %v", want, err)
	}
}

// However a daemon fails, it has closed its store when serve returns.
func TestFailuresCloseTheStore(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		fail   func(d *daemon, twin string)
		status int
	}{
		"listener":      {func(d *daemon, _ string) { d.listener.Close() }, exitFailed},
		"name conflict": {func(d *daemon, twin string) { d.node.Join(t.Context(), twin) }, exitReplaced},
	} {
		t.Run(name, func(t *testing.T) {
			twin, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Cluster: "kv", Bind: "127.0.0.1:0"})
			if err != nil {
				t.Fatal(err)
			}
			defer twin.Close()
			o, err := parseFlags([]string{"-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-data", t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			d, err := start(t.Context(), o, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			tt.fail(d, twin.Status().Addr)
			var stderr strings.Builder
			if got := o.fail(&stderr, d.serve(t.Context())); got != tt.status {
				t.Errorf("exit %d, %q; want %d", got, &stderr, tt.status)
			}
			next, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Cluster: "kv", Bind: "127.0.0.1:0", Dir: o.data})
			if err != nil {
				t.Fatalf("reopening the store: %v", err)
			}
			next.Close()
		})
	}
}

func TestLogNamesFlags(t *testing.T) {
	for _, o := range []options{{}, {jsonLogs: true}} {
		var log proctest.Buffer
		o.newLogger(&log).Warn("set Config.Refill", "error", errors.New("gossip: Config.Dir: disk: full"))
		if got := log.String(); !strings.Contains(got, `"set -refill"`) || !strings.Contains(got, `"-data: full"`) {
			t.Errorf("logged %q, want flags in the message and the error", got)
		}
	}
}
