package virtual

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	writeRegisters = flag.String("write-registers", "", "record registers in the new file testdata/NAME.zip")
	writeNames     = flag.String("write-names", "", "record stored names in the new file testdata/NAME.zip")
)

// The current code reads the registers that earlier releases wrote, and expires their values on time.
func TestRegistersOfReleases(t *testing.T) {
	if *writeRegisters != "" {
		bubble.Test(t, recordRegisters)
	}
	for _, name := range []string{"registers-1d742eda", "registers-31e2fee4", "registers-9502752a", "registers-f4a2bcfa", "registers-a0397c6b", "registers-6efe84a0", "registers-10950892", "registers-0886de07", "registers-728828c9", "registers-3038a91f"} {
		dir := fixture.Unpack(t, name)
		t.Run(name+"/store", func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedRegisters(t, filepath.Join(dir, "node"))
			})
		})
		t.Run(name+"/backup", func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour)
				backup, err := os.ReadFile(filepath.Join(dir, "backup"))
				fixture.Must(t, err)
				restored := t.TempDir()
				fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: restored}, bytes.NewReader(backup)))
				checkRecordedRegisters(t, restored)
			})
		})
	}
}

// recordRegisters records a node's directory and its backup. The TTLs end at whole hours of virtual time.
func recordRegisters(t *testing.T) {
	start := time.Now()
	untilHour := func(n int) time.Duration { return time.Until(start.Add(time.Duration(n) * time.Hour)) }
	net, dir, ctx := memnet.New(memnet.Config{}), t.TempDir(), t.Context()
	a, b := fixture.Start(t, net, "a", fixture.Dir(filepath.Join(dir, "node"))), fixture.Start(t, net, "b")
	var onA, onB model.Register[string]
	fixture.Must(t, a.Attach("registers", &onA))
	fixture.Must(t, b.Attach("registers", &onB))
	fixture.Must(t, onB.Set(ctx, "permanent", "stays")) // the first write of b can wait, which would delay an expiry
	fixture.Must(t, onA.Set(ctx, "expired", "replaced"))
	fixture.Must(t, onA.SetTTL(ctx, "expired", "gone", time.Minute))
	fixture.Must(t, onA.Set(ctx, "updated", "old"))
	fixture.Must(t, onA.UpdateTTL(ctx, "updated", untilHour(2), func(values []string) string { return values[0] + " and new" }))

	net.Partition([]string{"a"}, []string{"b"})
	fixture.Must(t, onA.SetTTL(ctx, "siblings", "of a", untilHour(2)))
	fixture.Must(t, onB.SetTTL(ctx, "siblings", "of b", untilHour(3)))
	net.Heal()
	fixture.Eventually(t, time.Minute, "a has both siblings", func() bool { return len(onA.Values("siblings")) == 2 })

	fixture.Must(t, os.WriteFile(filepath.Join(dir, "backup"), fixture.Backup(t, a), 0o600))
	fixture.Must(t, a.Close())
	fixture.Record(t, *writeRegisters, dir)
}

func checkRecordedRegisters(t *testing.T, dir string) {
	a := fixture.StartAlone(t, "a", fixture.Dir(dir))
	var registers model.Register[string]
	fixture.Must(t, a.Attach("registers", &registers))
	for _, step := range []struct {
		at   string
		want map[string]string
	}{
		{"01:59:59", map[string]string{"permanent": "stays", "updated": "old and new", "siblings": "of a, of b"}},
		{"02:00:01", map[string]string{"permanent": "stays", "siblings": "of b"}},
		{"02:59:59", map[string]string{"permanent": "stays", "siblings": "of b"}},
		{"03:00:01", map[string]string{"permanent": "stays"}},
	} {
		at, err := time.Parse(time.DateTime, "2000-01-01 "+step.at)
		fixture.Must(t, err)
		time.Sleep(time.Until(at))
		got := map[string]string{}
		for name, siblings := range registers.All() {
			var values []string
			for _, s := range siblings {
				values = append(values, s.Value)
			}
			slices.Sort(values)
			got[name] = strings.Join(values, ", ")
		}
		if !maps.Equal(got, step.want) {
			t.Errorf("at %s, the registers are %q, want %q", step.at, got, step.want)
		}
	}
	fixture.CheckInvariants(t, a)
}

// The current code reads the names that StableName stored in earlier releases.
func TestNamesOfReleases(t *testing.T) {
	if *writeNames != "" {
		bubble.Test(t, recordNames)
	}
	for _, name := range []string{"names-1d742eda", "names-31e2fee4", "names-9502752a", "names-f4a2bcfa", "names-a0397c6b", "names-6efe84a0", "names-10950892", "names-0886de07", "names-728828c9", "names-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedNames(t, fixture.Unpack(t, name))
			})
		})
	}
}

// recordNames records a directory that has only a name, and one in which a node has run.
func recordNames(t *testing.T) {
	dir := t.TempDir()
	_, err := gossip.StableName(filepath.Join(dir, "unused"), "Node é 1")
	fixture.Must(t, err)
	name, err := gossip.StableName(filepath.Join(dir, "used"), "node-2")
	fixture.Must(t, err)
	n := fixture.StartAlone(t, name, fixture.Dir(filepath.Join(dir, "used")))
	n.Set(t, "k", "v")
	fixture.Must(t, n.Close())
	fixture.Record(t, *writeNames, dir)
}

func checkRecordedNames(t *testing.T, dir string) {
	for subdir, want := range map[string]string{"unused": "Node é 1", "used": "node-2"} {
		if got, err := gossip.StableName(filepath.Join(dir, subdir), "other"); got != want || err != nil {
			t.Errorf("StableName of the %s directory = %q, %v; want %q", subdir, got, err, want)
		}
	}
	n := fixture.StartAlone(t, "node-2", fixture.Dir(filepath.Join(dir, "used")))
	if got, _ := n.Map.Get("k"); got != "v" {
		t.Errorf("k = %q, want v", got)
	}
}
