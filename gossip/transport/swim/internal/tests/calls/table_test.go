//go:build long || race

package calls

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Short names keep each row on one line.
type (
	C = context.Context
	N = *node
)

const ttl = time.Hour

var (
	deadline = context.DeadlineExceeded
	watchAll = model.WatchConfig{State: true}
)

var table = []row{
	mapSubject.write("model.Map.Set", func(c C, n N) error { return n.m.Set(c, "k", "new") }),
	mapSubject.write("model.Map.TrySet", func(c C, n N) error { return n.m.TrySet(c, "k", "new") }),
	mapSubject.write("model.Map.SetTTL", func(c C, n N) error { return n.m.SetTTL(c, "k", "new", ttl) }),
	mapSubject.write("model.Map.Update", func(c C, n N) error { return n.m.Update(c, "k", replace) }),
	mapSubject.write("model.Map.Delete", func(c C, n N) error { return n.m.Delete(c, "k") }),
	mapSubject.write("model.Map.SetIf", func(c C, n N) error { return n.m.SetIf(c, "k", "new", 0, n.checkValue) }, hasCallback),
	mapSubject.write("model.Map.DeleteIf", func(c C, n N) error { return n.m.DeleteIf(c, "k", n.checkValue) }, hasCallback),
	mapSubject.write("model.Map.Create", func(c C, n N) error { return n.m.Create(c, "new", "new") }, again(model.ErrExists)),
	mapSubject.write("model.Map.CompareAndSet", func(c C, n N) error { return n.m.CompareAndSet(c, "k", "old", "new") }, again(model.ErrChanged)),
	mapSubject.write("model.Map.CompareAndSet after Get", compareAfterGet, again(model.ErrChanged)),
	mapSubject.write("model.Map.Edit", func(c C, n N) error { return n.m.Edit(c, n.edit) }, hasCallback),
	mapSubject.write("model.Map.Edit if present", func(c C, n N) error { return n.m.Edit(c, deleteIfPresent) }),
	mapSubject.write("model.Map.TryEdit", func(c C, n N) error { return n.m.TryEdit(c, n.edit) }, hasCallback),
	mapSubject.wait("model.Map.Watch", func(c C, n N) error { return drain(c, n.m.Watch(c, watchAll)) }, untilDeadline),

	setSubject.write("model.Set.Add", func(c C, n N) error { return n.set.Add(c, "k", "new") }),
	setSubject.write("model.Set.TryAdd", func(c C, n N) error { return n.set.TryAdd(c, "k", "new") }),
	setSubject.write("model.Set.AddTTL", func(c C, n N) error { return n.set.AddTTL(c, "k", ttl, "new") }),
	setSubject.write("model.Set.Remove", func(c C, n N) error { return n.set.Remove(c, "k", "old") }),
	setSubject.write("model.Set.Delete", func(c C, n N) error { return n.set.Delete(c, "k") }),
	setSubject.write("model.Set.Clear", func(c C, n N) error { return n.set.Clear(c, "k") }),
	setSubject.wait("model.Set.Watch", func(c C, n N) error { return drain(c, n.set.Watch(c, watchAll)) }, untilDeadline),

	registerSubject.write("model.Register.Set", func(c C, n N) error { return n.register.Set(c, "k", "new") }),
	registerSubject.write("model.Register.TrySet", func(c C, n N) error { return n.register.TrySet(c, "k", "new") }),
	registerSubject.write("model.Register.SetTTL", func(c C, n N) error { return n.register.SetTTL(c, "k", "new", ttl) }),
	registerSubject.write("model.Register.Update", func(c C, n N) error { return n.register.Update(c, "k", merge) }),
	registerSubject.write("model.Register.UpdateTTL", func(c C, n N) error { return n.register.UpdateTTL(c, "k", ttl, merge) }),
	registerSubject.write("model.Register.Resolve", func(c C, n N) error { return n.register.Resolve(c, "k", merge) }),
	registerSubject.write("model.Register.Delete", func(c C, n N) error { return n.register.Delete(c, "k") }),
	registerSubject.write("model.Register.DeleteIf", func(c C, n N) error { return n.register.DeleteIf(c, "k", n.checkValues) }, hasCallback),
	registerSubject.wait("model.Register.Watch", func(c C, n N) error { return drain(c, n.register.Watch(c, watchAll)) }, untilDeadline),

	counterSubject.write("model.Counter.Add", func(c C, n N) error { return n.counter.Add(c, "k", 1) }),
	counterSubject.write("model.Counter.TryAdd", func(c C, n N) error { return n.counter.TryAdd(c, "k", 1) }),
	counterSubject.write("model.Counter.AddTTL", func(c C, n N) error { return n.counter.AddTTL(c, "k", 1, ttl) }),
	counterSubject.write("model.Counter.AddIf", func(c C, n N) error { return errorOf(n.counter.AddIf(c, "k", 1, 0, n.checkTotal)) }, hasCallback),
	counterSubject.write("model.Counter.Reset", func(c C, n N) error { return n.counter.Reset(c, "k") }),
	counterSubject.write("model.Counter.Delete", func(c C, n N) error { return n.counter.Delete(c, "k") }),
	counterSubject.wait("model.Counter.Watch", func(c C, n N) error { return drain(c, n.counter.Watch(c, watchAll)) }, untilDeadline),

	logSubject.write("model.Log.Append", func(c C, n N) error { return n.log.Append(c, "new") }),
	logSubject.write("model.Log.TryAppend", func(c C, n N) error { return n.log.TryAppend(c, "new") }),
	logSubject.write("model.Log.Truncate", func(c C, n N) error { return n.log.Truncate(c, 0) }),
	logSubject.write("model.Log.TruncateBefore", func(c C, n N) error { return n.log.TruncateBefore(c, time.Now().Add(ttl)) }),
	logSubject.wait("model.Log.Watch", func(c C, n N) error { return drain(c, n.log.Watch(c, clock.Vector{})) }, untilDeadline),

	listSubject.write("model.List.Insert", func(c C, n N) error { return n.list.Insert(c, "k", 0, "x") }),
	listSubject.write("model.List.TryInsert", func(c C, n N) error { return n.list.TryInsert(c, "k", 0, "x") }),
	listSubject.write("model.List.Append", func(c C, n N) error { return n.list.Append(c, "k", "x") }),
	listSubject.write("model.List.Remove", func(c C, n N) error { return n.list.Remove(c, "k", 0, 1) }),
	listSubject.write("model.List.Remove of all", func(c C, n N) error { return n.list.Remove(c, "k", 0, n.list.Len("k")) }, again(model.ErrIndex)),
	listSubject.write("model.List.Replace", func(c C, n N) error { return n.list.Replace(c, "k", 0, 1, "x") }),
	listSubject.write("model.List.Replace of all", func(c C, n N) error { return n.list.Replace(c, "k", 0, n.list.Len("k")) }, again(model.ErrIndex)),
	listSubject.write("model.List.Move", func(c C, n N) error { return n.list.Move(c, "k", 0, 5) }),
	listSubject.write("model.List.Delete", func(c C, n N) error { return n.list.Delete(c, "k") }),
	listSubject.wait("model.List.Watch", func(c C, n N) error { return drain(c, n.list.Watch(c, watchAll)) }, untilDeadline),

	textSubject.write("model.Text.Insert", func(c C, n N) error { return n.text.Insert(c, "k", 0, "x") }),
	textSubject.write("model.Text.TryInsert", func(c C, n N) error { return n.text.TryInsert(c, "k", 0, "x") }),
	textSubject.write("model.Text.Remove", func(c C, n N) error { return n.text.Remove(c, "k", 0, 1) }),
	textSubject.write("model.Text.Replace", func(c C, n N) error { return n.text.Replace(c, "k", 0, 1, "x") }),
	textSubject.write("model.Text.Move", func(c C, n N) error { return n.text.Move(c, "k", 0, 1, 5) }),
	textSubject.write("model.Text.Delete", func(c C, n N) error { return n.text.Delete(c, "k") }),
	textSubject.wait("model.Text.Watch", func(c C, n N) error { return drain(c, n.text.Watch(c, watchAll)) }, untilDeadline),

	presenceSubject.write("model.Presence.Set", func(c C, n N) error { return n.presence.Set(c, "new") }),
	presenceSubject.write("model.Presence.TrySet", func(c C, n N) error { return n.presence.TrySet(c, "new") }),
	presenceSubject.write("model.Presence.Delete", func(c C, n N) error { return n.presence.Delete(c) }),
	presenceSubject.wait("model.Presence.Watch", func(c C, n N) error { return drain(c, n.presence.Watch(c, watchAll)) }, untilDeadline),

	presenceMapSubject.write("model.PresenceMap.Set", func(c C, n N) error { return n.presenceMap.Set(c, "k", "new") }),
	presenceMapSubject.write("model.PresenceMap.TrySet", func(c C, n N) error { return n.presenceMap.TrySet(c, "k", "new") }),
	presenceMapSubject.write("model.PresenceMap.Delete", func(c C, n N) error { return n.presenceMap.Delete(c, "k") }),
	presenceMapSubject.wait("model.PresenceMap.Watch", func(c C, n N) error { return drain(c, n.presenceMap.Watch(c, watchAll)) }, untilDeadline),

	sealedSubject.write("sealed.Map.Set", func(c C, n N) error { return n.sealed.Set(c, "k", "new") }),
	sealedSubject.write("sealed.Map.TrySet", func(c C, n N) error { return n.sealed.TrySet(c, "k", "new") }),
	sealedSubject.write("sealed.Map.SetTTL", func(c C, n N) error { return n.sealed.SetTTL(c, "k", "new", ttl) }),
	sealedSubject.write("sealed.Map.Update", func(c C, n N) error { return n.sealed.Update(c, "k", replace) }),
	sealedSubject.write("sealed.Map.Delete", func(c C, n N) error { return n.sealed.Delete(c, "k") }),
	sealedSubject.write("sealed.Map.SetIf", func(c C, n N) error { return n.sealed.SetIf(c, "k", "new", 0, n.checkValue) }, hasCallback),
	sealedSubject.write("sealed.Map.DeleteIf", func(c C, n N) error { return n.sealed.DeleteIf(c, "k", n.checkValue) }, hasCallback),
	sealedSubject.write("sealed.Map.Create", func(c C, n N) error { return n.sealed.Create(c, "new", "new") }, again(model.ErrExists)),
	sealedSubject.write("sealed.Map.CompareAndSet", func(c C, n N) error { return n.sealed.CompareAndSet(c, "k", "old", "new") }, again(model.ErrChanged)),
	sealedSubject.write("sealed.Map.Edit", func(c C, n N) error { return n.sealed.Edit(c, n.editSealed) }, hasCallback),
	sealedSubject.write("sealed.Map.TryEdit", func(c C, n N) error { return n.sealed.TryEdit(c, n.editSealed) }, hasCallback),
	sealedSubject.write("sealed.Map.Reseal", func(c C, n N) error { return n.sealed.Reseal(c, "k") }),
	sealedSubject.wait("sealed.Map.Watch", func(c C, n N) error { return drainPairs(c, n.sealed.Watch(c, watchAll)) }, untilDeadline),

	metadataSubject.write("gossip.Node.SetMetadata", func(c C, n N) error { return n.SetMetadata(c, []byte("new")) }),
	metadataSubject.write("gossip.Node.SetMetadata to nil", func(c C, n N) error { return n.SetMetadata(c, nil) }),

	nodeSubject.wait("gossip.Node.SetTags", func(c C, n N) error { return n.SetTags(c, map[string]string{"role": "new"}) }),
	nodeSubject.wait("gossip.Node.SetReady", func(c C, n N) error { return n.SetReady(c, true) }),
	nodeSubject.wait("gossip.Node.Synced", func(c C, n N) error { return n.Synced(c) }),
	nodeSubject.wait("gossip.Node.Confirm", confirm, silent(deadline)),
	nodeSubject.wait("gossip.Node.Flush", flush, hung(gossip.ErrNotDurable), stopped(gossip.ErrNotDurable)),
	nodeSubject.wait("gossip.Node.Await", await, silent(deadline)),
	nodeSubject.wait("gossip.Node.Attach", func(_ C, n N) error { return n.Attach("set", new(model.Set[int])) }, again(gossip.ErrAttached)),
	nodeSubject.wait("gossip.Node.AttachWith", attachWith, again(gossip.ErrAttached)),
	nodeSubject.wait("gossip.Node.Detach", func(_ C, n N) error { return n.Detach("map") }, again(gossip.ErrNotAttached)),
	nodeSubject.wait("gossip.Node.Backup", func(c C, n N) error { return n.Backup(c, io.Discard) }),
	nodeSubject.wait("gossip.Node.Backup to a slow writer", backUpSlowly, outlastsDeadline),
	nodeSubject.wait("gossip.Node.Sync of a dump", func(c C, n N) error { return n.Sync(c, new(bytes.Buffer), gossip.SyncConfig{WriteOnly: true}) }),
	nodeSubject.wait("gossip.Node.Sync with a silent stream", syncInVain, outlastsDeadline),
	nodeSubject.wait("gossip.Node.Join", func(c C, n N) error { return errorOf(n.Join(c, n.other.Status().Addr)) }, silent(deadline)),
	nodeSubject.wait("gossip.Node.Dial", dial, silent(deadline)),
	nodeSubject.wait("gossip.Node.Explain", func(c C, n N) error { return errorOf(n.Explain(c, "map", "k", "b")) }),
	nodeSubject.wait("gossip.Node.Views", func(c C, n N) error { return ignore(n.Views(c)) }, stopped(nil)),
	nodeSubject.wait("gossip.Node.MemberEvents", func(c C, n N) error { return drain(c, n.MemberEvents(c)) }, untilDeadline),
	nodeSubject.wait("gossip.Node.Reload", func(c C, n N) error { return n.Reload(c) }),
	nodeSubject.wait("gossip.Node.Retire", retire),
	nodeSubject.wait("gossip.Node.RetireUnreachable", func(c C, n N) error { return errorOf(n.RetireUnreachable(c)) }),
	nodeSubject.wait("gossip.Node.Drain", func(c C, n N) error { return n.Drain(c) }, silent(deadline)),
	nodeSubject.wait("gossip.Node.Withdraw", func(c C, n N) error { return n.Withdraw(c) }, silent(deadline)),
	nodeSubject.wait("gossip.Node.HandOff", func(c C, n N) error { return n.HandOff(c) }, silent(gossip.ErrNotHandedOver)),
	nodeSubject.wait("gossip.Node.Leave", func(c C, n N) error { return n.Leave(c) }, again(gossip.ErrClosed), blocks, silent(deadline), lateIfSilent(time.Second)),
	nodeSubject.wait("gossip.Node.Decommission", func(c C, n N) error { return n.Decommission(c) }, again(gossip.ErrClosed), blocks, silent(gossip.ErrNotHandedOver)),
	nodeSubject.wait("gossip.Node.Close", func(_ C, n N) error { return n.Close() }, again(gossip.ErrClosed), blocks),

	blobSubject.write("blob.Store.Put", putBlob, hung(deadline), silent(blob.ErrTooFewCopies)),
	blobSubject.write("blob.Store.Pin", func(c C, n N) error { return n.blobs.Pin(c, "new", n.ref, 2) }, hung(deadline), silent(blob.ErrTooFewCopies)),
	blobSubject.write("blob.Store.Unpin", func(c C, n N) error { return n.blobs.Unpin(c, "k") }),
	blobSubject.wait("blob.Store.Get", func(c C, n N) error { return readBlob(c, n, n.ref) }),
	blobSubject.wait("blob.Reader.Read of a missing blob", readMissingBlob, untilDeadline, stopped(gossip.ErrClosed)),
	blobSubject.wait("blob.Store.Leave", func(c C, n N) error { return n.blobs.Leave(c) }, lateIfHung(time.Second), again(gossip.ErrClosed), silent(deadline)),
	blobSubject.wait("blob.Store.Close", func(_ C, n N) error { return n.blobs.Close() }, stopped(nil)),

	groupSubject.wait("group.Host.Join", joinGroup, hung(gossip.ErrNotDurable), lateIfHung(10*time.Second)),
	groupSubject.wait("group.Host.Restore", restoreGroup, again(gossip.ErrExists), hung(gossip.ErrNotDurable)),
	groupSubject.wait("group.Host.Forget", func(c C, n N) error { return n.host.Forget(c, "joined", "gone") }, hung(gossip.ErrNotDurable)),
	groupSubject.wait("group.Host.Close", func(_ C, n N) error { return n.host.Close() }, stopped(nil), lateIfHung(5*time.Second), lateIfSilent(10*time.Second)),
	groupSubject.wait("group.Group.Leave", func(c C, n N) error { return n.group.Leave(c) }, again(gossip.ErrClosed), silent(gossip.ErrNotHandedOver), lateIfHung(5*time.Second)),
	groupSubject.wait("group.Group.Decommission", func(c C, n N) error { return n.group.Decommission(c) }, again(gossip.ErrClosed), silent(gossip.ErrNotHandedOver), lateIfHung(5*time.Second)),
	groupSubject.wait("group.Group.Drop", func(c C, n N) error { return n.group.Drop(c) }, again(gossip.ErrClosed), lateIfHung(5*time.Second)),
	groupSubject.wait("group.Group.Close", func(_ C, n N) error { return n.group.Close() }, again(gossip.ErrClosed), lateIfHung(5*time.Second)),
}
