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
		raises: []string{"NodeFailed", "NodeGone", "MembersMissing"},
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
		raises: []string{"NodeFailed", "MembersMissing", "MajorityLost"},
	},
	{
		name: "one of two lost", play: oneOfTwoLost,
		raises: []string{"MajorityLost", "DeletesWait", "MembersMissing"}, mayRaise: []string{"NodeFailed"},
	},
	{
		name: "wrong key", play: wrongKey,
		raises: []string{"NodeAlone", "NodeBehind", "StrangersRefused"},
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
		raises: []string{"ModelTypeConflict"},
	},
	{
		name: "wrong type in a group", play: wrongTypeInGroup,
		raises: []string{"ModelTypeConflict"},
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
		raises: []string{"GroupBehind"},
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
		raises: []string{"ReloadFails"},
	},
}

const (
	// brief is enough time for a healthy start, or for an alert without a range to begin or end.
	brief = 4 * time.Minute
	// recovery is enough time for an alert with a range of five minutes to end.
	recovery = 9 * time.Minute
)

func crash(w *world) {
	c := w.ordinary(checklist)
	time.Sleep(warmUp)

	w.breakNow()
	c.crash("c")
	time.Sleep(20 * time.Minute)

	w.diagnose()
	c.start("c")
	time.Sleep(brief)
}

// The departure of the canary must neither hide the crash, nor prolong its alert.
func crashAfterCanary(w *world) {
	c := w.ordinary(checklist)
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

// With the default RemoveAfter, the members soon forget the failure.
func lostMachine(w *world) {
	c := w.ordinary(gossip.Config{})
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
	c := w.ordinary(checklist)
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
	c := w.ordinary(checklist)
	c.newClient("device", "a")
	time.Sleep(warmUp)

	w.breakNow()
	c.memnet.Partition([]string{"c"})
	c.overrule(c.process("c"), "a")
	stop := c.serveSessions("b")
	time.Sleep(recovery)

	w.diagnose()
	w.wantNames(w.logged("a", "dead data outweighs live data"), "c")
	stop()
	c.memnet.Heal()
	time.Sleep(recovery)
}

// Two of three servers are lost for good, while a device with an unsent write is offline.
func lostMajority(w *world) {
	c := w.ordinary(servesDevices)
	device := c.newClient("device", "a")
	c.overrule(device, "a")
	time.Sleep(warmUp)

	w.breakNow()
	c.destroy("b", "c")
	time.Sleep(20 * time.Minute)

	w.diagnose()
	advice := w.logged("a", "the majority is lost")
	w.wantNames(advice, "b", "c")
	w.wantNames(w.logged("a", "collection of deleted keys is blocked"), "b", "c")
	survivor := c.process("a")
	if strings.Contains(advice, "RetireUnreachable") {
		_, err := survivor.node.RetireUnreachable(w.ctx)
		w.must(err)
	} else {
		w.must(survivor.node.Retire(w.ctx, "b"))
		w.must(survivor.node.Retire(w.ctx, "c"))
	}
	time.Sleep(brief)

	c.start("d", "e")
	time.Sleep(brief)
	w.must(device.visit(w.ctx, survivor))
	time.Sleep(brief)
}

// Without clients, the log also offers RetireUnreachable.
func oneOfTwoLost(w *world) {
	c := w.memnetCluster("app", checklist, "a", "b")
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
	replicas := w.memnetCluster("replicas", checklist, "f", "g")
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
	c := w.memnetCluster("app", checklist, "a", "b", "c")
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

// A program writes as fast as it can, over a line that MaxLag keeps from filling up.
func overload(w *world) {
	cfg := checklist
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
	c := w.ordinary(checklist)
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
	c := w.ordinary(checklist)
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
	cfg := checklist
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
	c := w.ordinary(checklist)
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
	c := w.ordinary(checklist)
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

func wrongTypeInGroup(w *world) {
	c := w.ordinary(checklist)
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
	c := w.ordinary(servesDevices)
	original := w.memnetCluster("", gossip.Config{}).launch("device")
	clone := w.memnetCluster("", gossip.Config{}).launch("device")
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
	c := w.ordinary(checklist)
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
	c := w.ordinary(checklist)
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

// One of the two copies of a group is lost with its machine.
func lostGroupCopy(w *world) {
	c := w.ordinary(checklist)
	l := w.newLedger()
	survivor := c.process("a").joinGroup("orders")
	c.process("c").joinGroup("orders")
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
	c := w.ordinary(checklist)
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
