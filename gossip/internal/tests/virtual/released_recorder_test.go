package virtual

// This file records the clusters that released_cluster_test.go opens. It needs no other file of
// this package, so that it can be copied into the source tree of a release.

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

type recordedUser struct {
	Name  string
	Age   int
	Tags  []string
	Since time.Time
}

// A typedNode signs its updates, and has a space of each data type.
type typedNode struct {
	*fixture.Node
	users     model.Map[recordedUser]
	counters  model.Counter
	numbers   model.Set[int64]
	words     model.Set[string]
	registers model.Register[string]
	log       model.Log[string]
	lists     model.List[string]
	texts     model.Text
	roles     model.Presence[string]
}

// startTyped starts a node in the directory dir/name, or without a directory if dir is empty.
func startTyped(t *testing.T, net *memnet.Network, name, dir string) *typedNode {
	t.Helper()
	if dir != "" {
		dir = filepath.Join(dir, name)
	}

	n := &typedNode{Node: fixture.Start(t, net, name, fixture.Signed, fixture.Dir(dir))}
	fixture.Must(t, n.Attach("users", &n.users))
	fixture.Must(t, n.Attach("counters", &n.counters))
	fixture.Must(t, n.Attach("numbers", &n.numbers))
	fixture.Must(t, n.Attach("words", &n.words))
	fixture.Must(t, n.Attach("registers", &n.registers))
	fixture.Must(t, n.Attach("log", &n.log))
	fixture.Must(t, n.Attach("lists", &n.lists))
	fixture.Must(t, n.Attach("texts", &n.texts))
	fixture.Must(t, n.Attach("roles", &n.roles))
	return n
}

// recordedRestarts is enough restarts that a token cannot list all incarnations.
const recordedRestarts = 12

// recordTypes records a cluster that has values of every data type:
//
//	a       the directory of a node that has crashed
//	b       the directory of a node that was closed, after many restarts
//	c       a directory that was restored from a backup, and so has a snapshot
//	backup  a backup of a
//	dump    a dump of b
//	tokens  one per line: of a pruned incarnation of b, of a, and of the last incarnation of b
func recordTypes(t *testing.T, name string) {
	start, ctx := time.Now(), t.Context()
	net, running, dir := memnet.New(memnet.Config{}), t.TempDir(), t.TempDir()
	a, b, c := startTyped(t, net, "a", running), startTyped(t, net, "b", dir), startTyped(t, net, "c", running)
	restartB := func() {
		time.Sleep(5 * time.Second)
		fixture.Must(t, b.Close())
		b = startTyped(t, net, "b", dir)
		fixture.Must(t, b.Synced(ctx))
	}

	// The first incarnation of b loses its only value, and is pruned.
	b.Set(t, "owner", "first")
	tokens := []string{b.Token()}
	restartB()
	b.Set(t, "owner", "second")
	fixture.Eventually(t, 30*time.Minute, "all nodes have pruned an incarnation", func() bool {
		time.Sleep(time.Second)
		return a.Status().Stats.Vanished > 0 && b.Status().Stats.Vanished > 0 && c.Status().Stats.Vanished > 0
	})

	// The later incarnations each keep an update.
	for i := range recordedRestarts {
		fixture.Must(t, b.numbers.Add(ctx, "restarts", int64(i)))
		restartB()
	}

	writeTypes(t, net, a, b, start.Add(2*time.Hour))
	fixture.Must(t, c.roles.Set(ctx, "old role"))
	fixture.Must(t, c.SetMetadata(ctx, []byte("old metadata")))
	time.Sleep(2 * time.Second)
	a.Set(t, "deleted", "v")
	fixture.Must(t, a.Map.Delete(ctx, "deleted")) // the tombstone is still there at the end
	fixture.Eventually(t, time.Minute, "the nodes agree", func() bool {
		vector := a.Status().Vector.String()
		return b.Status().Vector.String() == vector && c.Status().Vector.String() == vector
	})

	var dump bytes.Buffer
	fixture.Must(t, b.Sync(ctx, &dump, gossip.SyncConfig{WriteOnly: true}))
	tokens = append(tokens, a.Token(), b.Token())
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "dump"), dump.Bytes(), 0o600))
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "tokens"), []byte(strings.Join(tokens, "\n")), 0o600))
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "backup"), fixture.Backup(t, a.Node), 0o600))
	restoreSigned(t, "c", dir, fixture.Backup(t, c.Node))

	synctest.Wait()
	fixture.Must(t, os.CopyFS(filepath.Join(dir, "a"), os.DirFS(filepath.Join(running, "a"))))
	fixture.Must(t, b.Close())
	recordTrimmed(t, name, dir)
}

// writeTypes writes, changes, and removes values of each type. Some values expire at the given
// time.
func writeTypes(t *testing.T, net *memnet.Network, a, b *typedNode, expiry time.Time) {
	ctx := t.Context()
	since := time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC)
	fixture.Must(t, a.users.Set(ctx, "ann", recordedUser{Name: "Ann", Age: 41, Tags: []string{"x", "y"}, Since: since}))
	fixture.Must(t, b.users.Set(ctx, "bob", recordedUser{Name: "Bob"}))
	fixture.Must(t, a.Map.SetTTL(ctx, "lease", "held", time.Until(expiry)))

	fixture.Must(t, a.counters.Add(ctx, "hits", 5))
	fixture.Must(t, b.counters.Add(ctx, "hits", -2))
	fixture.Must(t, a.counters.AddTTL(ctx, "recent", 4, time.Until(expiry)))
	fixture.Must(t, b.counters.Add(ctx, "reset", 7))
	fixture.Must(t, b.counters.Add(ctx, "deleted", 1))

	fixture.Must(t, a.numbers.Add(ctx, "n", -70_000, 1, 2, 3, 1<<40))
	fixture.Must(t, b.words.Add(ctx, "w", "stays"))
	fixture.Must(t, b.words.AddTTL(ctx, "w", time.Until(expiry), "expires"))

	fixture.Must(t, a.log.Append(ctx, "1", "2", "3"))
	fixture.Must(t, a.lists.Append(ctx, "l", "p", "q", "r", "s"))
	for i, letter := range "Hello" {
		fixture.Must(t, a.texts.Insert(ctx, "t", i, string(letter)))
	}
	time.Sleep(10 * time.Second)

	// Each node changes values of the other.
	fixture.Must(t, a.counters.Reset(ctx, "reset"))
	fixture.Must(t, a.counters.Add(ctx, "reset", 1))
	fixture.Must(t, a.counters.Delete(ctx, "deleted"))
	fixture.Must(t, b.numbers.Remove(ctx, "n", 3))
	fixture.Must(t, a.log.Truncate(ctx, 1))
	fixture.Must(t, b.log.Append(ctx, "4"))
	fixture.Must(t, b.lists.Remove(ctx, "l", 1, 1))
	fixture.Must(t, b.lists.Move(ctx, "l", 2, 0))
	fixture.Must(t, b.texts.Replace(ctx, "t", 0, 1, "J"))
	fixture.Must(t, b.texts.Insert(ctx, "t", 5, ", wörld"))

	net.Partition([]string{"a"}, []string{"b", "c"})
	fixture.Must(t, a.registers.Set(ctx, "r", "of a"))
	fixture.Must(t, b.registers.Set(ctx, "r", "of b"))
	net.Heal()
}

// restoreSigned restores a backup into the directory dir/name.
func restoreSigned(t *testing.T, name, dir string, backup []byte) {
	t.Helper()
	cfg := gossip.Config{Name: name, Dir: filepath.Join(dir, name)}
	fixture.Signed(&cfg)
	fixture.Must(t, gossip.Restore(t.Context(), cfg, bytes.NewReader(backup)))
}

// recordDirty records the directories of b and c. The writer, a, is lost. Node b has
// the old value of the key k. Node c was closed during a catch-up. Its vector covers the old value,
// which a had replaced, but the new value had not arrived yet.
func recordDirty(t *testing.T, name string) {
	net, dir := memnet.New(memnet.Config{}), t.TempDir()
	slowly := func(c *gossip.Config) { c.RoundsOnly, c.Budget = true, 2000 }
	a := fixture.Start(t, net, "a", slowly)
	b := fixture.Start(t, net, "b", fixture.Dir(filepath.Join(dir, "b")))
	c := fixture.Start(t, net, "c", fixture.Dir(filepath.Join(dir, "c")))

	// Nodes look for dead keys only if the cluster has ever collected a tombstone.
	a.Set(t, "deleted", "v")
	fixture.Must(t, a.Map.Delete(t.Context(), "deleted"))
	fixture.Eventually(t, 10*time.Minute, "b and c have collected the tombstone", func() bool {
		return b.Status().Stats.Collected > 0 && c.Status().Stats.Collected > 0
	})
	fixture.Must(t, c.Close())

	a.Set(t, "k", "old")
	fixture.Eventually(t, time.Minute, "b has the old value", func() bool { return b.Map.Len() == 1 })
	fixture.Must(t, b.Close())

	for i := range 100 {
		a.Set(t, fmt.Sprint("filler-", i), strings.Repeat("x", 200))
	}
	a.Set(t, "k", "new")

	c = fixture.Start(t, net, "c", slowly, fixture.Dir(filepath.Join(dir, "c")))
	fixture.Eventually(t, time.Minute, "c has begun to catch up", func() bool { return c.Map.Len() > 0 })
	net.Partition([]string{"a"}, []string{"c"})
	synctest.Wait()
	if _, ok := c.Map.Get("k"); ok || c.Status().Clean {
		t.Fatalf("c has k: %t, and is clean: %t; want neither", ok, c.Status().Clean)
	}

	fixture.Must(t, c.Close())
	recordTrimmed(t, name, dir)
}

// recordOffline records the directories of a, b, and c. While a was cut off, it continued a text
// and a list, and replaced all events of its log. The file dump is a dump of a from that time.
func recordOffline(t *testing.T, name string) {
	net, dir, ctx := memnet.New(memnet.Config{}), t.TempDir(), t.Context()
	a, b, c := startTyped(t, net, "a", dir), startTyped(t, net, "b", dir), startTyped(t, net, "c", dir)
	fixture.Must(t, a.log.Append(ctx, "1", "2", "3"))
	fixture.Must(t, a.lists.Append(ctx, "l", "seen"))
	fixture.Must(t, a.texts.Insert(ctx, "t", 0, "seen"))
	fixture.Eventually(t, time.Minute, "b and c have the text", func() bool {
		return b.texts.Get("t") == "seen" && c.texts.Get("t") == "seen"
	})

	net.Partition([]string{"a"}, []string{"b", "c"})
	fixture.Must(t, a.log.Truncate(ctx, 0))
	fixture.Must(t, a.log.Append(ctx, "offline"))
	fixture.Must(t, a.lists.Append(ctx, "l", "offline"))
	fixture.Must(t, a.texts.Insert(ctx, "t", len("seen"), "offline"))
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "dump"), fixture.Backup(t, a.Node), 0o600))

	for _, n := range []*typedNode{a, b, c} {
		fixture.Must(t, n.Close())
	}
	recordTrimmed(t, name, dir)
}

// recordTrimmed is like [fixture.Record], but first cuts most of the preallocated space off the
// logs of the nodes in dir, because it would take most of a test's time to unpack.
func recordTrimmed(t *testing.T, name, dir string) {
	logs, err := filepath.Glob(filepath.Join(dir, "*", "log-*"))
	fixture.Must(t, err)
	for _, log := range logs {
		b, err := os.ReadFile(log)
		fixture.Must(t, err)
		end := len(bytes.TrimRight(b, "\x00")) + 4096 // the last record may end in zeros
		fixture.Must(t, os.Truncate(log, int64(min(end, len(b)))))
	}

	fixture.Record(t, name, dir)
}
