package virtual

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	writePresence = flag.String("write-presence", "", "record presence values in the new file testdata/NAME.zip")
	writeInvented = flag.String("write-invented", "", "record presence values with invented process IDs in the new file testdata/NAME.zip")
)

// The process IDs in the recordings. The second process replaced the first.
const (
	firstRecordedProcess  = "process number 1"
	secondRecordedProcess = "process number 2"
)

// unknownProcess is the ID that a transport without incarnations lists. The node then invents its own.
const unknownProcess = ""

// The current code reads the presence values that earlier releases wrote, and shows them only for their process.
func TestPresenceOfReleases(t *testing.T) {
	if *writePresence != "" {
		bubble.Test(t, func(t *testing.T) { recordPresence(t, *writePresence, firstRecordedProcess, secondRecordedProcess) })
	}
	for _, name := range []string{"presence-31e2fee4", "presence-9502752a", "presence-f4a2bcfa", "presence-a0397c6b", "presence-6efe84a0", "presence-10950892", "presence-0886de07", "presence-728828c9", "presence-3038a91f"} {
		for _, source := range []string{"store", "backup"} {
			for _, process := range []string{firstRecordedProcess, secondRecordedProcess} {
				t.Run(name+"/"+source+"/"+process, func(t *testing.T) {
					bubble.Test(t, func(t *testing.T) {
						time.Sleep(time.Minute) // each bubble starts at the same time, so this follows the recording
						checkRecordedPresence(t, unpackNode(t, name, source), process, process == secondRecordedProcess)
					})
				})
			}
		}
	}
}

// The current code recognizes the process IDs that earlier releases invented, and shows their values for any process.
func TestInventedProcessesOfReleases(t *testing.T) {
	if *writeInvented != "" {
		bubble.Test(t, func(t *testing.T) { recordPresence(t, *writeInvented, unknownProcess, unknownProcess) })
	}
	for _, name := range []string{"invented-9502752a", "invented-f4a2bcfa", "invented-a0397c6b", "invented-6efe84a0", "invented-10950892", "invented-0886de07", "invented-728828c9", "invented-3038a91f"} {
		for _, source := range []string{"store", "backup"} {
			for listed, process := range map[string]string{"no ID": unknownProcess, "another ID": firstRecordedProcess} {
				t.Run(name+"/"+source+"/"+listed, func(t *testing.T) {
					bubble.Test(t, func(t *testing.T) {
						time.Sleep(time.Minute) // each bubble starts at the same time, so this follows the recording
						checkRecordedPresence(t, unpackNode(t, name, source), process, true)
					})
				})
			}
		}
	}
}

// unpackNode returns a directory for the node a, from either the store or the backup in a recording.
func unpackNode(t *testing.T, recording, source string) string {
	dir := fixture.Unpack(t, recording)
	if source == "store" {
		return filepath.Join(dir, "node")
	}
	backup, err := os.ReadFile(filepath.Join(dir, "backup"))
	fixture.Must(t, err)
	restored := t.TempDir()
	fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: restored}, bytes.NewReader(backup)))
	return restored
}

// fixedProcess is a transport that lists the node b with a given process ID.
type fixedProcess struct {
	transport.Transport
	id string
}

func (f fixedProcess) Members() (members []transport.Member, changed <-chan struct{}) {
	listed, changed := f.Transport.Members()
	for _, m := range listed {
		if m.Name == "b" {
			clear(m.Incarnation[:])
			copy(m.Incarnation[:], f.id)
		}
		members = append(members, m)
	}
	return members, changed
}

func withFixedProcess(id string) fixture.Option {
	return func(c *gossip.Config) { c.Transport = fixedProcess{c.Transport, id} }
}

func attachRecordedPresence(t *testing.T, n *fixture.Node) (*model.Presence[string], *model.PresenceMap[string]) {
	role := new(model.Presence[string])
	fixture.Must(t, n.Attach("role", role))
	services := new(model.PresenceMap[string])
	fixture.Must(t, n.Attach("services", services))
	return role, services
}

// recordPresence records the directory and the backup of a node that has the values of two processes of b,
// including a deleted entry and a freed one.
func recordPresence(t *testing.T, name, firstProcess, secondProcess string) {
	net, dir, ctx := memnet.New(memnet.Config{}), t.TempDir(), t.Context()
	a := fixture.Start(t, net, "a", fixture.Dir(filepath.Join(dir, "node")), withFixedProcess(secondProcess))
	attachRecordedPresence(t, a)

	b := fixture.Start(t, net, "b", withFixedProcess(firstProcess))
	role, services := attachRecordedPresence(t, b)
	fixture.Must(t, role.Set(ctx, "replaced"))
	fixture.Must(t, services.Set(ctx, "freed", "gone"))
	fixture.Must(t, b.Confirm(ctx, 2))
	fixture.Must(t, b.Close())
	time.Sleep(time.Second)

	b = fixture.Start(t, net, "b", withFixedProcess(secondProcess))
	role, services = attachRecordedPresence(t, b)
	fixture.Must(t, b.Synced(ctx))
	fixture.Must(t, role.Set(ctx, "primary"))
	fixture.Must(t, services.Set(ctx, "web", "old"))
	fixture.Must(t, services.Set(ctx, "web", "new"))
	fixture.Must(t, services.Set(ctx, "\x00\xff", "binary key"))
	fixture.Must(t, services.Set(ctx, "deleted", "gone"))
	fixture.Must(t, services.Delete(ctx, "deleted"))
	fixture.Must(t, b.Confirm(ctx, 2))

	fixture.Must(t, os.WriteFile(filepath.Join(dir, "backup"), fixture.Backup(t, a), 0o600))
	fixture.Must(t, a.Close())
	fixture.Record(t, name, dir)
}

func checkRecordedPresence(t *testing.T, dir, process string, wantVisible bool) {
	net := memnet.New(memnet.Config{})
	_, err := net.Join("b") // a live member that sends nothing
	fixture.Must(t, err)
	a := fixture.Start(t, net, "a", fixture.Dir(dir), withFixedProcess(process))
	role, services := attachRecordedPresence(t, a)
	time.Sleep(time.Second)

	var wantRoles, wantServices map[string]string
	if wantVisible {
		wantRoles = map[string]string{"b": "primary"}
		wantServices = map[string]string{"web": "new", "\x00\xff": "binary key"}
	}
	if got := maps.Collect(role.All()); !maps.Equal(got, wantRoles) {
		t.Errorf("the roles are %q, want %q", got, wantRoles)
	}
	if got := maps.Collect(services.Node("b")); !maps.Equal(got, wantServices) {
		t.Errorf("the services are %q, want %q", got, wantServices)
	}
	for _, s := range a.Status().Spaces {
		if s.Space == "services" && s.Updates != 4 {
			t.Errorf("the services have %d updates, want two values and two tombstones", s.Updates)
		}
	}
	fixture.CheckInvariants(t, a)
}
