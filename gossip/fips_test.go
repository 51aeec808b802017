package gossip_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// TestFIPS: where the Go runtime does not let a process encrypt with a key, Start says so;
// without a key, and with one where FIPS 140-3 mode is merely on, nodes work. The mode is
// chosen when a process starts, so the test binary runs this test again in each.
func TestFIPS(t *testing.T) {
	t.Parallel()
	const mode = "GOSSIP_TEST_FIPS"
	key := []byte("0123456789abcdef")
	switch os.Getenv(mode) {
	case "":
		for _, m := range []string{"only", "on"} {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFIPS$", "-test.v")
			cmd.Env = append(os.Environ(), mode+"="+m, "GODEBUG="+strings.Trim(os.Getenv("GODEBUG")+",fips140="+m, ","))
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: TestFIPS ") {
				t.Errorf("with fips140=%s: %v\n%s", m, err, out)
			}
		}
	case "only":
		_, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", Key: key})
		if err == nil || !strings.HasPrefix(err.Error(), "gossip: Config.Key: ") || !strings.Contains(err.Error(), "FIPS 140-only mode") {
			t.Errorf("Start with a key: %v, want an error that names the key and the mode", err)
		}
		meet(t, nil)
	case "on":
		meet(t, key)
	}
}

// meet starts two nodes, of which one gets what the other writes.
func meet(t *testing.T, key []byte) {
	t.Helper()
	var maps [2]model.Map[string]
	var seeds []string
	for i := range maps {
		n, err := gossip.Start(t.Context(), gossip.Config{Name: string(rune('a' + i)), Bind: testutil.Loopback() + ":0", Join: seeds, Key: key})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		seeds = append(seeds, n.Status().Addr)
		if err := n.Attach("s", &maps[i]); err != nil {
			t.Fatal(err)
		}
	}
	if err := maps[0].Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the other node has the value", func() bool { return maps[1].Len() == 1 })
}
