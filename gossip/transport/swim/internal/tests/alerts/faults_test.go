//go:build system

package alerts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	nodehook "github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Each of these scenarios calls breakNow, causes a fault, calls diagnose, and follows the advice of
// the alerts.
var faults = []scenario{
	{
		name: "follower without a stream", play: followerWithoutStream,
		raises: []string{"DeadDataHeld"},
	},
	{
		name: "crash", play: crash,
		raises: []string{"NodeFailed", "NodeGone", "MembersMissing"}, through: []string{"max by (job)"},
	},
	{
		name: "all nodes gone", play: allNodesGone,
		raises: []string{"MembersMissing"}, through: []string{"0 *"},
	},
	{
		name: "crash after a canary", play: crashAfterCanary,
		raises: []string{"NodeFailed"},
	},
	{
		name: "lost machine", play: lostMachine,
		raises: []string{"MembersMissing"}, mayRaise: []string{"NodeFailed"},
	},
	{
		name: "pending pod", play: pendingPod,
		raises: []string{"MembersMissing"},
	},
	{
		name: "partition", play: partition,
		raises: []string{"NodeFailed", "MajorityLost", "DeadDataHeld"},
	},
	{
		name: "lost majority", play: lostMajority,
		raises: []string{"MembersMissing", "MajorityLost"}, mayRaise: []string{"NodeFailed"},
	},
	{
		name: "one of two lost", play: oneOfTwoLost,
		raises: []string{"MajorityLost", "DeletesWait", "MembersMissing"}, mayRaise: []string{"NodeFailed"},
	},
	{
		name: "wrong key", play: wrongKey,
		raises:  []string{"NodeAlone", "NodeBehind", "StrangersRefused"},
		through: []string{`rate(scuttlebutt_transport_total{counter="reject_key"}`},
	},
	{
		name: "wrong cluster name", play: wrongClusterName,
		raises: []string{"NodeAlone", "StrangersRefused"}, mayRaise: []string{"NodeBehind"},
		through: []string{`rate(scuttlebutt_transport_total{counter="reject_label"}`},
	},
	{
		name: "all seeds missing", play: allSeedsMissing,
		raises: []string{"NodeAlone", "NodeBehind"}, through: []string{"scuttlebutt_synced"},
	},
	{
		name: "dead seed", play: deadSeed,
		raises: []string{"NodeHasProblem"},
	},
	{
		name: "firewall", play: firewalledPair,
		raises: []string{"PeerUnreachable"}, mayRaise: []string{"NodeHasProblem"},
	},
	{
		name: "slow line", play: slowLine,
		raises: []string{"NodeLagging", "PeerLagging", "NewsIsOld"}, mayRaise: []string{"NodeBehind"},
	},
	{
		name: "backlog", play: backlog,
		raises: []string{"NodeBehind", "NodeLagging", "PeerLagging"}, through: []string{"scuttlebutt_pending"},
		mayRaise: []string{"NewsIsOld"},
	},
	{
		name: "backlog in a group", play: backlogInGroup,
		raises: []string{"GroupBehind"}, through: []string{"scuttlebutt_group_lag_seconds"},
	},
	{
		name: "overload", play: overload,
		raises: []string{"WritersWait"},
	},
	{
		name: "wrong clock", play: wrongClock,
		raises: []string{"ClockWrong"},
	},
	{
		name: "full space", play: fullSpace,
		raises: []string{"SpaceFull"},
	},
	{
		name: "many incarnations", play: manyIncarnations,
		raises: []string{"LimitNear"},
	},
	{
		name: "lost directory", play: lostDirectory,
		raises: []string{"DiskFails"},
	},
	{
		name: "wrong type", play: wrongType,
		raises: []string{"ModelTypeConflict"}, through: []string{"scuttlebutt_conflicting_spaces"},
	},
	{
		name: "wrong type on a device", play: wrongTypeOnDevice,
		raises: []string{"ModelTypeConflict"}, through: []string{"increase(scuttlebutt_type_conflicts_total"},
	},
	{
		name: "wrong type in a group", play: wrongTypeInGroup,
		raises: []string{"ModelTypeConflict"}, through: []string{"scuttlebutt_group_conflicting_spaces"},
	},
	{
		name: "cloned device", play: clonedDevice,
		raises: []string{"NameUsedTwice"},
	},
	{
		name: "lost directory of a group", play: lostGroupDirectory,
		raises: []string{"GroupDiskFails"},
	},
	{
		name: "holder down", play: holderDown,
		raises: []string{"GroupBehind"}, through: []string{"scuttlebutt_groups"},
	},
	{
		name: "lost copy of a group", play: lostGroupCopy,
		raises: []string{"GroupDeletesWait"},
	},
	{
		name: "lost blob store", play: lostBlobStore,
		raises: []string{"BlobsUnderreplicated"},
	},
	{
		name: "overdue certificate", play: overdueCertificate,
		raises: []string{"CertificateExpiring"},
	},
	{
		name: "foreign certificate", play: foreignCertificate,
		raises: []string{"CertificateRefused", "NodeAlone"}, mayRaise: []string{"NodeBehind"},
	},
	{
		name: "unreadable file", play: unreadableFile,
		raises: []string{"ReloadFails"}, through: []string{"scuttlebutt_reload_failed"},
	},
	{
		name: "unreadable access file", play: unreadableAccessFile,
		raises: []string{"ReloadFails", "NodeGone"}, through: []string{"(last_over_time(scuttlebutt_reload_failed"},
	},
}

const (
	// brief is enough time for a healthy start, or for an alert without a range to begin or end.
	brief = 4 * time.Minute
	// recovery is enough time for an alert with a range of five minutes to end.
	recovery = 9 * time.Minute
)

// With a long RemoveAfter, the member is still listed as failed when the slowest alert fires.
func crash(w *world) {
	c := w.ordinary(gossip.Config{RemoveAfter: time.Hour})
	time.Sleep(warmUp)

	w.breakNow()
	c.crash("c")
	time.Sleep(20 * time.Minute)

	w.diagnose()
	c.start("c")
	time.Sleep(brief)
}

// No node is left to report the loss, and service discovery lists none.
func allNodesGone(w *world) {
	c := w.single(defaults)
	time.Sleep(recovery)

	w.breakNow()
	c.destroy("a")
	time.Sleep(20 * time.Minute)

	w.diagnose()
	c.start("a")
	time.Sleep(brief)
}

// The departure of the canary must neither hide the crash, nor prolong its alert.
func crashAfterCanary(w *world) {
	c := w.ordinary(defaults)
	c.start("d", "canary")
	time.Sleep(warmUp)
	c.leave("canary")
	time.Sleep(warmUp)

	w.breakNow()
	c.destroy("d")
	time.Sleep(recovery)

	w.diagnose()
	c.start("e")
	time.Sleep(brief)
}

// The members soon forget the failure.
func lostMachine(w *world) {
	c := w.ordinary(defaults)
	c.start("d")
	time.Sleep(warmUp)

	w.breakNow()
	c.destroy("d")
	time.Sleep(20 * time.Minute)

	w.diagnose()
	c.start("e")
	time.Sleep(brief)
}

func pendingPod(w *world) {
	c := w.ordinary(defaults)
	time.Sleep(warmUp)

	w.breakNow()
	c.leave("c")
	time.Sleep(20 * time.Minute)

	w.diagnose()
	c.start("c")
	time.Sleep(brief)
}

// The node is running, so the remedy is to reconnect it, not to retire it.
func partition(w *world) {
	c := w.ordinary(defaults)
	c.newClient("device", "a")
	time.Sleep(warmUp)

	w.breakNow()
	c.memnet.Partition([]string{"c"})
	c.overrule(c.process("c"), "a")
	stop := c.serveSessions("b")
	time.Sleep(8 * time.Minute) // within RemoveAfter

	w.diagnose()
	w.wantNames(w.logged("a", "dead data outweighs live data"), "c")
	stop()
	c.memnet.Heal()
	time.Sleep(recovery)
}

// Two of three servers are lost for good, while a device with an unsent write is offline.
func lostMajority(w *world) {
	c := w.ordinary(defaults)
	device := c.newClient("device", "a")
	c.overrule(device, "a")
	time.Sleep(warmUp)

	w.breakNow()
	c.destroy("b", "c")
	time.Sleep(20 * time.Minute)

	w.diagnose()
	w.wantNames(w.logged("a", "use RetireUnreachable"), "b", "c")
	w.wantNames(w.logged("a", "collection of deleted keys is blocked"), "b", "c")
	survivor := c.process("a")
	_, err := survivor.node.RetireUnreachable(w.ctx)
	w.must(err)
	time.Sleep(brief)
	w.wantNames(w.logged("a", "retired unreachable nodes"), "b", "c")

	c.start("d", "e")
	time.Sleep(brief)
	w.must(device.visit(w.ctx, survivor))
	time.Sleep(brief)
}

func oneOfTwoLost(w *world) {
	c := w.memnetCluster("app", defaults, "a", "b")
	c.serve("a", usualPause)
	time.Sleep(warmUp)

	w.breakNow()
	c.destroy("b")
	survivor := c.process("a")
	w.must(survivor.data.Delete(w.ctx, c.data.newKey()))
	time.Sleep(85 * time.Minute)

	w.diagnose()
	w.wantNames(w.logged("a", "collection of deleted keys is blocked"), "b")
	w.wantNames(w.logged("a", "use RetireUnreachable"), "b")
	_, err := survivor.node.RetireUnreachable(w.ctx)
	w.must(err)
	time.Sleep(brief)
	w.wantNames(w.logged("a", "retired unreachable nodes"), "b")

	c.start("c")
	time.Sleep(brief)
}

func followerWithoutStream(w *world) {
	replicas := w.memnetCluster("replicas", defaults, "f", "g")
	upstream := w.busyUpstream()
	time.Sleep(2 * time.Minute)

	w.breakNow()
	replicas.follow(upstream, "f")
	time.Sleep(12 * time.Minute)

	w.diagnose()
	for _, warning := range []string{"collection of deleted keys is blocked", "dead data outweighs live data"} {
		if line := w.logged("g", warning); !strings.Contains(line, "give each member its own stream") {
			w.t.Errorf("the warning does not name the cause: %s", line)
		}
	}
	replicas.follow(upstream, "g")
	time.Sleep(recovery)
}

func wrongKey(w *world) {
	c := w.swimCluster("a", "b")
	c.start("a", "b")
	c.serve("a", usualPause)
	time.Sleep(brief)

	w.breakNow()
	c.secure = useKey(2)
	c.launch("c")
	time.Sleep(14 * time.Minute)

	w.diagnose()
	c.crash("c")
	c.secure = useKey(1)
	c.start("c")
	time.Sleep(recovery)
}

func wrongClusterName(w *world) {
	c := w.swimCluster("a")
	c.start("a")
	c.serve("a", usualPause)
	time.Sleep(brief)

	w.breakNow()
	c.launch("b", func(cfg *gossip.Config) { cfg.Cluster = "staging" })
	time.Sleep(recovery)

	w.diagnose()
	c.crash("b")
	w.must(os.RemoveAll(c.process("b").cfg.Dir))
	c.start("b")
	time.Sleep(recovery)
}

// A new node has a wrong list of seeds, so it waits until the list is corrected.
func allSeedsMissing(w *world) {
	c := w.swimCluster("a")
	c.start("a")
	c.serve("a", usualPause)
	time.Sleep(brief)

	w.breakNow()
	c.seeds = []string{"scrapped", "mistyped"}
	c.launch("b")
	time.Sleep(14 * time.Minute)

	w.diagnose()
	w.logged("b", "this node is not ready")
	c.crash("b")
	c.seeds = []string{"a"}
	c.start("b")
	time.Sleep(brief)
}

func deadSeed(w *world) {
	c := w.swimCluster("a", "b")
	c.start("a", "b")
	c.serve("a", usualPause)
	time.Sleep(brief)

	w.breakNow()
	c.seeds = []string{"a", "b", "scrapped"}
	c.start("c")
	time.Sleep(12 * time.Minute)

	w.diagnose()
	c.seeds = []string{"a", "b"}
	c.restart("c")
	time.Sleep(brief)
}

func firewalledPair(w *world) {
	c := w.swimCluster("a")
	c.start("a", "b")
	c.serve("b", usualPause)
	time.Sleep(brief)

	w.breakNow()
	c.firewall.set(c.addr("b").String(), c.addr("c").String())
	c.start("c")
	time.Sleep(12 * time.Minute)

	w.diagnose()
	c.firewall.set("", "")
	time.Sleep(brief)
}

// upload makes a node write 4 kB of new data after each pause.
func (c *cluster) upload(name string, pause time.Duration) (stop func()) {
	value := strings.Repeat("v", 4000)
	return c.world.every(pause, func(ctx context.Context) { c.process(name).data.Set(ctx, c.data.newKey(), value) })
}

func slowLine(w *world) {
	c := w.memnetCluster("app", defaults, "a", "b", "c")
	w.must(c.data.churn(w.ctx, c.process("a").node, &c.process("a").data))
	c.upload("a", time.Second)
	time.Sleep(brief)

	w.breakNow()
	c.memnet.SetBandwidth("c", 8*2500)
	time.Sleep(18 * time.Minute)

	w.diagnose()
	c.memnet.SetBandwidth("c", 0)
	time.Sleep(recovery)
}

// fallBehind writes 2 MB to a map while the node b is briefly cut off, and then reconnects b over a
// line that needs more than half an hour for that.
func (c *cluster) fallBehind(m *model.Map[string]) {
	c.memnet.Partition([]string{"b"})
	time.Sleep(30 * time.Second)
	value := strings.Repeat("v", 1000)
	for range 2000 {
		c.world.must(m.Set(c.world.ctx, c.data.newKey(), value))
	}

	c.memnet.SetFaults(memnet.Faults{MinDelay: time.Millisecond, Calls: true})
	c.memnet.SetBandwidth("b", 8*1000)
	c.memnet.Heal()
}

func backlog(w *world) {
	c := w.memnetCluster("app", defaults, "a", "b")
	a := c.process("a")
	w.must(c.data.churn(w.ctx, a.node, &a.data))
	time.Sleep(brief)

	w.breakNow()
	c.fallBehind(&a.data)
	time.Sleep(14 * time.Minute)

	w.diagnose()
	c.memnet.SetBandwidth("b", 0)
	time.Sleep(recovery)
}

func backlogInGroup(w *world) {
	c := w.memnetCluster("app", defaults, "a", "b")
	l := w.newLedger()
	a, b := c.process("a").joinGroup("orders"), c.process("b").joinGroup("orders")
	l.copies["a"], l.copies["b"] = &a.data, &b.data
	time.Sleep(time.Minute)
	w.must(l.churn(w.ctx, a.group.Node, &a.data))
	time.Sleep(brief)

	w.breakNow()
	var uploads model.Map[string]
	w.must(a.group.Attach("uploads", &uploads))
	c.fallBehind(&uploads)
	time.Sleep(20 * time.Minute)

	w.diagnose()
	c.memnet.SetBandwidth("b", 0)
	time.Sleep(brief)
}

// A program writes as fast as it can, over a line that MaxLag keeps from filling up.
func overload(w *world) {
	cfg := defaults
	cfg.MaxLag = 2 * time.Second
	c := w.ordinary(cfg)
	c.memnet.SetBandwidth("b", 8*40_000)
	time.Sleep(brief)

	w.breakNow()
	stop := c.upload("b", time.Nanosecond)
	time.Sleep(14 * time.Minute)

	w.diagnose()
	stop()
	c.upload("b", 10*time.Second)
	time.Sleep(recovery)
}

// A driftingClock is a wall clock whose offset can change.
type driftingClock struct{ offset atomic.Int64 }

func (c *driftingClock) Shows(now time.Time) time.Time {
	return now.Add(time.Duration(c.offset.Load()))
}

func wrongClock(w *world) {
	c := w.ordinary(defaults)
	clock := new(driftingClock)
	c.launch("d", func(cfg *gossip.Config) { nodehook.SetClock(cfg, clock) })
	c.serve("d", usualPause)
	time.Sleep(brief)

	w.breakNow()
	clock.offset.Store(int64(10 * time.Minute))
	time.Sleep(recovery)

	w.diagnose()
	clock.offset.Store(0)
	time.Sleep(brief)
	c.restart("d")
	time.Sleep(brief)
}

func fullSpace(w *world) {
	c := w.single(defaults)
	var settings model.Map[string]
	w.must(c.process("a").node.AttachWith("settings", &settings, gossip.SpaceConfig{MaxKeys: 1}))
	w.must(settings.Set(w.ctx, "old", "value"))
	time.Sleep(brief)

	w.breakNow()
	w.every(30*time.Second, func(ctx context.Context) { settings.Set(ctx, "new", "value") })
	time.Sleep(brief)

	w.diagnose()
	w.must(settings.Delete(w.ctx, "old"))
	time.Sleep(recovery)
}

// Each incarnation of a node writes a key that nothing overwrites.
func manyIncarnations(w *world) {
	const limit = 20
	cfg := defaults
	nodehook.LimitsOf(&cfg).MaxReplicas = limit
	c := w.ordinary(cfg)
	time.Sleep(brief)

	w.breakNow()
	var keys []string
	for i := range limit * 8 / 10 {
		keys = append(keys, fmt.Sprint("run/", i))
		w.must(c.process("c").data.Set(w.ctx, keys[i], "value"))
		c.restart("c")
	}
	time.Sleep(recovery)

	w.diagnose()
	p := c.process("a")
	for _, key := range keys {
		w.must(c.data.change(w.ctx, p.node, &p.data, key, true))
	}
	time.Sleep(recovery)
}

func lostDirectory(w *world) {
	c := w.ordinary(defaults)
	time.Sleep(brief)

	w.breakNow()
	dir := c.process("b").cfg.Dir
	w.must(os.Rename(dir, dir+"-lost"))
	time.Sleep(brief)

	w.diagnose()
	w.must(os.Mkdir(dir, 0o700))
	time.Sleep(brief)
	c.restart("b")
	time.Sleep(brief)
}

// A new node attaches its spaces before it is synced, so Attach cannot tell that a type is wrong.
func wrongType(w *world) {
	c := w.ordinary(defaults)
	var colors model.Map[string]
	w.must(c.process("a").node.Attach("colors", &colors))
	w.must(colors.Set(w.ctx, "sky", "blue"))
	time.Sleep(brief)

	w.breakNow()
	var counts model.Counter
	w.must(c.launch("d").node.Attach("colors", &counts))
	c.process("d").awaitSynced()
	if err := counts.Add(w.ctx, "sky", 1); !errors.Is(err, gossip.ErrModelType) {
		w.t.Errorf("Add = %v, want ErrModelType", err)
	}
	time.Sleep(25 * time.Minute) // the alert must outlast the increase of the counter

	w.diagnose()
	w.logged("d", "model type conflict")
	w.must(c.process("d").node.Close())
	time.Sleep(time.Second)
	var corrected model.Map[string]
	w.must(c.launch("d").node.Attach("colors", &corrected))
	time.Sleep(20 * time.Minute)

	if got, _ := corrected.Get("sky"); got != "blue" || corrected.Len() != 1 {
		w.t.Errorf("the corrected node has %d keys, and sky is %q; want 1, and blue", corrected.Len(), got)
	}
}

// The device comes and goes between two scrapes.
func wrongTypeOnDevice(w *world) {
	c := w.single(defaults)
	server := c.process("a")
	var colors model.Map[string]
	w.must(server.node.Attach("colors", &colors))
	w.must(colors.Set(w.ctx, "sky", "blue"))
	time.Sleep(brief)

	w.breakNow()
	device := w.newDevice("device")
	w.must(device.node.Attach("colors", new(model.Counter)))
	w.must(device.visit(w.ctx, server))
	time.Sleep(brief)

	w.diagnose()
	w.logged("a", "model type conflict")
	device.cluster.crash("device")
	time.Sleep(15 * time.Minute)
}

func wrongTypeInGroup(w *world) {
	c := w.ordinary(defaults)
	right, wrong := c.process("a").joinGroup("orders"), c.process("b").joinGroup("orders")
	time.Sleep(brief)

	w.breakNow()
	w.must(right.group.Attach("visits", new(model.Map[int])))
	w.must(wrong.group.Attach("visits", new(model.Counter)))
	time.Sleep(brief)

	w.diagnose()
	w.must(wrong.group.Drop(w.ctx))
	time.Sleep(brief)
}

// Two devices with one name start in the same millisecond, like clones of a running machine.
func clonedDevice(w *world) {
	c := w.single(defaults)
	original := w.memnetCluster("", defaults).launch("device")
	clone := w.memnetCluster("", defaults).launch("device")
	w.addTarget(c.job, "clone", clone) // either end of a stream may be the one to see both versions
	time.Sleep(brief)

	w.breakNow()
	w.must(original.data.Set(w.ctx, "owner", "original"))
	w.must(clone.data.Set(w.ctx, "owner", "clone"))
	w.must(original.visit(w.ctx, c.process("a")))
	time.Sleep(time.Minute)
	w.must(clone.visit(w.ctx, c.process("a")))
	time.Sleep(3 * time.Minute)

	w.diagnose()
	clone.cluster.crash("device")
	w.dropTarget("clone")
	time.Sleep(65 * time.Minute)
}

func lostGroupDirectory(w *world) {
	c := w.ordinary(defaults)
	l := w.newLedger()
	a, b := c.process("a").joinGroup("orders"), c.process("b").joinGroup("orders")
	l.copies["a"], l.copies["b"] = &a.data, &b.data
	a.serve(w, l)
	time.Sleep(brief)

	w.breakNow()
	dir := c.process("a").groupDir()
	w.must(os.Rename(dir, dir+"-lost"))
	time.Sleep(brief)

	w.diagnose()
	if err := l.churn(w.ctx, a.group.Node, &a.data); !errors.Is(err, gossip.ErrStore) {
		w.t.Errorf("a write to the group returned %v, want ErrStore", err)
	}
	w.logged("a", "group=orders")
	w.must(os.MkdirAll(a.group.Status().Store.Dir, 0o700))
	time.Sleep(brief)
	w.must(l.churn(w.ctx, a.group.Node, &a.data))
}

// The only holder of a group is replaced under a new name, but its disk still exists.
func holderDown(w *world) {
	c := w.ordinary(defaults)
	l := w.newLedger()
	holder := c.process("c").joinGroup("routes")
	time.Sleep(warmUp)
	w.must(l.churn(w.ctx, holder.group.Node, &holder.data))

	w.breakNow()
	c.destroy("c")
	c.start("d")
	l.copies["d"] = &c.process("d").joinGroup("routes").data
	time.Sleep(20 * time.Minute)

	w.diagnose()
	c.start("c")
	c.process("c").joinGroup("routes")
	time.Sleep(brief)
}

// One of the two copies of a group is lost with its machine. The long RemoveAfter of another group
// must not hide that.
func lostGroupCopy(w *world) {
	c := w.ordinary(defaults)
	l := w.newLedger()
	survivor := c.process("a").joinGroup("orders")
	c.process("c").joinGroup("orders")
	c.process("a").joinGroupWith("archive", gossip.Config{RemoveAfter: week})
	l.copies["a"] = &survivor.data
	survivor.serve(w, l)
	time.Sleep(warmUp)

	w.breakNow()
	c.destroy("c")
	c.start("d")
	w.must(survivor.data.Delete(w.ctx, l.newKey()))
	time.Sleep(85 * time.Minute)

	w.diagnose()
	w.wantNames(w.logged("a", "call Host.Forget"), "c")
	w.must(survivor.host.Forget(w.ctx, "orders", "c"))
	time.Sleep(brief)
}

// The replacement of a lost node does not open a store.
func lostBlobStore(w *world) {
	c := w.ordinary(defaults)
	store := c.process("a").openBlobs()
	c.process("c").openBlobs()
	time.Sleep(time.Minute)
	ref := w.putBlob(store, 2)
	time.Sleep(warmUp)

	w.breakNow()
	c.destroy("c")
	c.start("d")
	time.Sleep(25 * time.Minute)

	w.diagnose()
	w.logged("a", "too few copies")
	added := c.process("d").openBlobs()
	time.Sleep(recovery)
	if !added.Has(ref) {
		w.t.Error("the new store has no copy")
	}
	w.checkBlob(added, ref)
}

// issue writes a node's certificate files.
func (c *cluster) issue(ca *gossiptest.Authority, name string, validFor time.Duration) gossip.TLSFiles {
	dir := filepath.Join(c.dir, name+"-tls")
	c.world.must(os.MkdirAll(dir, 0o700))
	files, err := ca.Write(dir, name, ca.Issue(time.Now().Add(validFor), name))
	c.world.must(err)
	return files
}

// launchWithTLS starts a node that reloads its certificate files.
func (c *cluster) launchWithTLS(name string, files gossip.TLSFiles) {
	certificates, err := files.Config()
	c.world.must(err)
	c.secure = func(cfg *swim.Config) { cfg.TLS = certificates }
	c.launch(name, func(cfg *gossip.Config) {
		cfg.Reload = map[string]func() error{"certificates": func() error { return gossip.ReloadTLS(certificates) }}
	})
}

// tlsCluster starts the nodes a and b with certificates. That of b is valid for the given time.
func (w *world) tlsCluster(validFor time.Duration) (*cluster, *gossiptest.Authority) {
	c := w.swimCluster("a", "b")
	ca := gossiptest.NewAuthority()
	c.launchWithTLS("a", c.issue(ca, "a", 20*time.Hour))
	c.launchWithTLS("b", c.issue(ca, "b", validFor))
	c.serve("a", usualPause)
	return c, ca
}

// The certificate is an hour old, so its renewal is overdue for the last 7.5 of its 15 minutes.
func overdueCertificate(w *world) {
	c, ca := w.tlsCluster(15 * time.Minute)
	time.Sleep(brief)

	w.breakNow()
	time.Sleep(8 * time.Minute)

	w.diagnose()
	w.logged("b", "a certificate expires soon")
	c.issue(ca, "b", 20*time.Hour)
	time.Sleep(recovery)
}

func foreignCertificate(w *world) {
	c, ca := w.tlsCluster(20 * time.Hour)
	time.Sleep(brief)

	w.breakNow()
	c.launchWithTLS("c", c.issue(gossiptest.NewAuthority(), "c", 20*time.Hour))
	time.Sleep(recovery)

	w.diagnose()
	c.crash("c")
	c.launchWithTLS("c", c.issue(ca, "c", 20*time.Hour))
	time.Sleep(recovery)
}

func unreadableFile(w *world) {
	c, ca := w.tlsCluster(20 * time.Hour)
	files := c.issue(ca, "b", 20*time.Hour)
	time.Sleep(brief)

	w.breakNow()
	w.must(os.WriteFile(files.Cert, []byte("not a certificate"), 0o600))
	time.Sleep(brief)

	w.diagnose()
	w.logged("b", "cannot reload")
	c.issue(ca, "b", 20*time.Hour)
	time.Sleep(brief)
}

// Like kv, the program denies all requests soon after it fails to read its access file.
func unreadableAccessFile(w *world) {
	c := w.memnetCluster("app", defaults)
	path := filepath.Join(c.dir, "access")
	w.must(os.WriteFile(path, nil, 0o600))
	reload := func() error {
		_, err := os.ReadFile(path)
		return err
	}
	p := c.launch("a", func(cfg *gossip.Config) { cfg.Reload = map[string]func() error{"access": reload} })
	c.serve("a", usualPause)
	time.Sleep(brief)

	w.breakNow()
	w.must(os.Remove(path))
	time.Sleep(time.Minute)
	w.addTarget(c.job, "a", &process{node: p.node}) // without a registry, its scrapes fail
	time.Sleep(recovery)

	w.diagnose()
	w.logged("a", "cannot reload")
	w.must(os.WriteFile(path, nil, 0o600))
	w.addTarget(c.job, "a", p)
	time.Sleep(brief)
}
