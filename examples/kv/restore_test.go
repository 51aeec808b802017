package main

import (
	"bytes"
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// writeAndBackUp runs the node "a" in dir, sets the key k, and returns the file of a backup.
func writeAndBackUp(t *testing.T, dir, value string) (file string) {
	t.Helper()
	node, keys := kvtest.StartNode(t, gossip.Config{Name: "a", Dir: dir})
	var b bytes.Buffer
	if err := cmp.Or(keys.Set(t.Context(), "k", []byte(value)), node.Backup(t.Context(), &b), node.Close()); err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "backup")
	kvtest.WriteFile(t, file, b.String())
	return file
}

func TestRestoreOverData(t *testing.T) {
	t.Parallel()
	survivor, other, restored := t.TempDir(), t.TempDir(), t.TempDir()
	older := writeAndBackUp(t, survivor, "older")
	newer := writeAndBackUp(t, survivor, "newer")
	unrelated := writeAndBackUp(t, other, "other")
	missing, damaged := older+".missing", older+".damaged"
	kvtest.WriteFile(t, damaged, "scuttle")
	seeds := []string{"127.0.0.1:1"}

	for _, step := range []struct {
		name, dir, file string
		seeds           []string
		status          int
		value           string
	}{
		{"first start", restored, older, nil, 0, "older"},
		{"restart", restored, older, nil, 0, "older"},
		{"the file is gone", restored, missing, nil, 0, "older"},
		{"the file is damaged", restored, damaged, nil, 0, "older"},
		{"a newer backup, with seeds", restored, newer, seeds, 0, "older"},
		{"a newer backup, alone", restored, newer, nil, exitInvalid, "older"},
		{"another cluster's backup", restored, unrelated, seeds, exitInvalid, "older"},
		{"a volume has survived", survivor, older, nil, 0, "newer"},
		{"other data", other, older, seeds, exitInvalid, "other"},
		{"other data, and no file", other, missing, nil, exitFailed, "other"},
	} {
		cfg := gossip.Config{Name: "a", Dir: step.dir, Join: step.seeds, Logger: slog.New(slog.DiscardHandler)}
		status := 0
		err := restore(t.Context(), cfg, step.file)
		if err != nil {
			status = exitStatus(err)
		}

		node, keys := kvtest.StartNode(t, gossip.Config{Name: "a", Dir: step.dir})
		if value, _ := keys.Get("k"); status != step.status || string(value) != step.value {
			t.Errorf("%s: got status %d (%v) and the value %q, want %d and %q", step.name, status, err, value, step.status, step.value)
		}
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// With -restore still set, -refill handles a damaged directory, also across a restart.
func TestRestoreLeavesDamageToRefill(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	backup := writeAndBackUp(t, dir, "v")
	snapshots, _ := filepath.Glob(filepath.Join(dir, "snap-*"))
	for _, name := range snapshots {
		if err := os.Truncate(name, 10); err != nil {
			t.Fatal(err)
		}
	}

	for range 2 {
		cfg := gossip.Config{Name: "a", Dir: dir, Refill: true, Logger: slog.New(slog.DiscardHandler)}
		if err := restore(t.Context(), cfg, backup); err != nil {
			t.Fatal(err)
		}
		node, keys := kvtest.StartNode(t, cfg)
		if n := keys.Len(); n != 0 {
			t.Errorf("the node has %d keys, want it to wait for a refill", n)
		}
		_ = node.Close()
	}
}
