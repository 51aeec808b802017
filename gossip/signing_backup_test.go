package gossip

import (
	"bytes"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// A backup has the signatures of all authors: whoever is made of it can pass on all that it has. They do not
// count in another cluster. There a node signs anew what was written under its name, and the rest needs
// SignedFrom.
func TestSignedBackup(t *testing.T) {
	t.Parallel()
	amy := startSigned(t, "amy", storedIn(t.TempDir()))
	bob := startSigned(t, "bob", joins(amy))
	for i := range 300 {
		set(t, &amy.m, fmt.Sprint("of amy ", i), "v")
		set(t, &bob.m, fmt.Sprint("of bob ", i), "v")
	}
	testutil.Eventually(t, "amy has all", func() bool { return amy.m.Len() == 600 })
	saved := backUp(t, amy.Node)
	for _, p := range []*peer{amy, bob} { // nobody else can help
		if err := p.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		what, node, cluster string
		signedFrom          time.Time
		takes               int
	}{
		{"the same node", "amy", "", time.Time{}, 600},
		{"another node", "carol", "", time.Time{}, 600},
		{"another cluster", "amy", "other", time.Time{}, 300},
		{"another node in another cluster", "carol", "other", time.Time{}, 0},
		{"another cluster with SignedFrom", "carol", "other", time.Now(), 600},
	} {
		t.Run(tt.what, func(t *testing.T) {
			t.Parallel()
			change := func(c *Config) { c.Cluster, c.SignedFrom = tt.cluster, tt.signedFrom }
			cfg := Config{Name: tt.node, Dir: t.TempDir()}
			change(&cfg)
			cfg.SignedFrom = time.Time{} // needs Verify
			if err := Restore(t.Context(), cfg, bytes.NewReader(saved)); err != nil {
				t.Fatal(err)
			}
			restored := startSigned(t, tt.node, func(c *Config) { change(c); storedIn(cfg.Dir)(c) })
			if n := restored.m.Len(); n != 600 {
				t.Errorf("it has %d keys, want 600", n)
			}
			set(t, &restored.m, "new", "v")
			log := &journalOf{}
			dave := startSigned(t, "dave", func(c *Config) {
				change(c)
				joins(restored)(c)
				c.Logger = slog.New(slog.NewTextHandler(log, nil))
			})
			testutil.Eventually(t, "dave has what is signed", func() bool { return dave.m.Len() >= tt.takes+1 })
			if tt.takes < 600 {
				testutil.Eventually(t, "dave refuses the rest", func() bool { return dave.refusedFrom(tt.node) > 0 })
				testutil.Eventually(t, "dave's log says what to do", func() bool {
					return len(log.lines("another cluster's backup; set Config.SignedFrom to accept it")) > 0
				})
			} else if n := dave.refusedFrom(tt.node); n > 0 {
				t.Errorf("%d updates were refused", n)
			}
			if n := dave.m.Len(); n != tt.takes+1 {
				t.Errorf("dave has %d keys, want %d", n, tt.takes+1)
			}
		})
	}
}
