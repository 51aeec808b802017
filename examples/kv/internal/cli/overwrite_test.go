package cli

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/server"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// serveNode serves the API of a new node, and returns the node and its URL.
func serveNode(t *testing.T, cfg gossip.Config) (*gossip.Node, string) {
	t.Helper()
	cfg.JoinTimeout = 50 * time.Millisecond
	node, keys := kvtest.StartNode(t, cfg)
	s := server.New(server.Config{Node: node, Keys: keys, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Heartbeat: time.Hour})
	l := kvtest.Listen(t)
	go s.Serve(l)
	t.Cleanup(func() { s.Shutdown() })
	return node, "http://" + l.Addr().String()
}

// refusingAddr returns an address that refuses connections, and that no other test can bind.
func refusingAddr(t *testing.T) string {
	t.Helper()
	return kvtest.Dial(t, kvtest.Listen(t).Addr().String()).LocalAddr().String()
}

func mustRun(t *testing.T, url, command string, args ...string) {
	t.Helper()
	if _, stderr, code := runCommand(t, append([]string{command, "-http", url}, args...)...); code != 0 {
		t.Fatalf("kv %s %q: status %d, %s", command, args, code, stderr)
	}
}

// A backup never replaces that of another cluster. An export has no history, so it fails only if
// the daemon is empty, and has had no writes or has not found its cluster.
func TestFileWithKeysIsKept(t *testing.T) {
	t.Parallel()
	stranded := func(t *testing.T) string {
		self := proctest.UnusedAddr(t) // only the first seed founds a cluster alone
		_, url := serveNode(t, gossip.Config{Name: "a", Bind: self, Join: []string{self, refusingAddr(t)}})
		return url
	}

	for name, tt := range map[string]struct {
		daemon   func(t *testing.T) (url string)
		wantKept bool // by an export
	}{
		"no seeds":     {daemon: serve, wantKept: true},
		"seed is down": {daemon: stranded, wantKept: true},
		"seed is down, and a key was deleted": {wantKept: true, daemon: func(t *testing.T) string {
			url := stranded(t)
			mustRun(t, url, "put", "probe", "v")
			mustRun(t, url, "delete", "probe")
			return url
		}},
		"seed is down, but there are keys": {daemon: func(t *testing.T) string {
			url := stranded(t)
			mustRun(t, url, "put", "own", "v")
			return url
		}},
		"seed has left an emptied cluster": {daemon: func(t *testing.T) string {
			const cluster = "emptied" // so that another test's node on the seed's port is refused
			seed, _ := serveNode(t, gossip.Config{Name: "seed", Cluster: cluster})
			node, url := serveNode(t, gossip.Config{Name: "a", Cluster: cluster, Join: []string{seed.Status().Addr}})
			mustRun(t, url, "put", "k", "v")
			mustRun(t, url, "delete", "k")
			if err := seed.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			gossiptest.Eventually(t, "the seed fails", func() error {
				if len(node.Status().FailedSeeds) == 0 {
					return errors.New("no seed has failed")
				}
				return nil
			})
			return url
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			full := serve(t) // not shared by the subtests, because a daemon sends one backup at a time
			mustRun(t, full, "put", "saved", "v")
			url := tt.daemon(t)

			for _, command := range []string{"backup", "export"} {
				dir := t.TempDir()
				file := filepath.Join(dir, "file")
				mustRun(t, url, command, "-")
				mustRun(t, url, command, file) // a new file
				mustRun(t, url, command, file) // one that is no better
				if err := os.Remove(file); err != nil {
					t.Fatal(err)
				}
				mustRun(t, full, command, file)
				before := readFile(t, file)

				_, stderr, code := runCommand(t, command, "-http", url, file)
				isKept := readFile(t, file) == before
				isRefused := code != 0 && strings.Contains(stderr, "keeping "+file)
				wantKept := tt.wantKept || command == "backup"
				if isKept != wantKept || isRefused != wantKept {
					t.Errorf("kv %s: status %d, %q, kept the file: %v; want it kept and refused: %v", command, code, stderr, isKept, wantKept)
				}
				if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
					t.Errorf("kv %s left %v, %v, want only its file", command, left, err)
				}
			}
		})
	}
}

func TestExportKeepsBackup(t *testing.T) {
	t.Parallel()
	url := serve(t)
	file := filepath.Join(t.TempDir(), "kv.backup")
	mustRun(t, url, "put", "saved", "v")
	mustRun(t, url, "backup", file)
	before := readFile(t, file)

	_, stderr, code := runCommand(t, "export", "-http", url, file)
	if code != 1 || !strings.Contains(stderr, "it is a backup") {
		t.Errorf("kv export: status %d, %q; want a refusal", code, stderr)
	}
	if readFile(t, file) != before {
		t.Error("kv export replaced the backup")
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
