package gossip_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func wantStableName(t *testing.T, when, dir, initial, want string) {
	t.Helper()
	if got, err := gossip.StableName(dir, initial); got != want || err != nil {
		t.Fatalf("%s: StableName(%q) = %q, %v; want %q", when, initial, got, err, want)
	}
}

func TestStableNameOfNewDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	for _, bad := range [][2]string{{"", "a"}, {dir, "\xff"}, {dir, strings.Repeat("a", 129)}} {
		if got, err := gossip.StableName(bad[0], bad[1]); err == nil {
			t.Errorf("StableName(%q) = %q, want an error", bad, got)
		}
	}
	name, err := gossip.StableName(dir, "")
	fixture.Must(t, err)
	wantStableName(t, "before the first start", dir, "other", name)
	if other, err := gossip.StableName(t.TempDir(), ""); other == name || err != nil {
		t.Errorf("StableName of another directory = %q, %v; want another name", other, err)
	}
	fixture.Must(t, os.Truncate(filepath.Join(dir, "name"), 12))
	wantStableName(t, "after a torn write", dir, "a b\n", "a b\n")
	wantStableName(t, "after the next call", dir, "", "a b\n")
}

// A store that was started with an explicit name, as by earlier releases, keeps it, even after damage.
func TestStableNameOfExistingStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, dir := gossiptest.Start(t, "peer"), t.TempDir()
		n := c.JoinWith(gossip.Config{Name: "a", Dir: dir, Refill: true})
		if _, err := gossip.StableName(dir, ""); !errors.Is(err, gossip.ErrLocked) {
			t.Errorf("StableName of a running node = %v, want ErrLocked", err)
		}
		fixture.Must(t, n.Close())
		_, err := gossip.Start(t.Context(), gossip.Config{Name: "b", Dir: dir, Bind: "127.0.0.1:0"})
		if !errors.Is(err, gossip.ErrOwner) || !strings.Contains(err.Error(), "StableName") {
			t.Errorf("Start with another name = %v, want ErrOwner and the remedy", err)
		}
		wantStableName(t, "after a run", dir, "b", "a")
		snapshots, _ := filepath.Glob(filepath.Join(dir, "snap-*"))
		fixture.Must(t, os.Truncate(snapshots[0], 3))
		wantStableName(t, "after damage", dir, "b", "a")
		fixture.Must(t, c.Join("a").Close())
		wantStableName(t, "after a refill", dir, "b", "a")
	})
}

func TestStableNameWithRestore(t *testing.T) {
	var backup bytes.Buffer
	fixture.Must(t, gossiptest.Start(t, "a").Node("a").Backup(t.Context(), &backup))
	for _, name := range []string{"stable", "explicit"} {
		dir := t.TempDir()
		wantStableName(t, "before Restore", dir, "stable", "stable")
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: name, Dir: dir}, bytes.NewReader(backup.Bytes())))
		wantStableName(t, "after Restore", dir, "", name)
	}
}
