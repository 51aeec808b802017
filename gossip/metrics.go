package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// transportCounters is what a transport may have: counters by name.
type transportCounters interface {
	Counters() map[string]uint64
}

// stalenessBuckets reach from a round trip in a rack to a partition. They are
// narrow where one looks: what a healthy cluster has, 50 to 500 ms, and what lost
// messages and short partitions make of it, 5 to 30 s.
var stalenessBuckets = []float64{
	.001, .005, .01, .025,
	.05, .075, .1, .15, .2, .25, .3, .4, .5,
	1, 2.5,
	5, 7.5, 10, 15, 20, 30,
	60, 300,
}

// collector reads a node's counts when metrics are scraped; but for staleness
// nothing is kept for it.
type collector struct {
	node       *Node
	registerer prometheus.Registerer // with the label that names the node
	staleness  prometheus.Histogram
	waits      prometheus.Histogram // of writes that were held back
}

var _ prometheus.Collector = (*collector)(nil)

// register makes the node's metrics known to Config.Metrics, if there is one.
func (n *Node) register() error {
	if n.cfg.Metrics == nil {
		return nil
	}
	c := &collector{
		node: n,
		staleness: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "scuttlebutt_staleness_seconds",
			Help:    "Age of updates from other nodes at the time they were applied.",
			Buckets: stalenessBuckets,
		}),
		waits: newWaits(),
	}
	if err := c.register(); err != nil {
		return fmt.Errorf("gossip: Config.Metrics: %w", err)
	}
	n.metrics = c
	return nil
}

// register registers c under a label node. If the registerer has one already it is
// exported_node, as Prometheus renames a label that its target has, too.
func (c *collector) register() error {
	var first error
	for _, label := range []string{"node", "exported_node"} {
		err := c.registerAs(label)
		if err == nil || errors.As(err, new(prometheus.AlreadyRegisteredError)) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

// registerAs registers c under a label with the node's name. If another node has that
// value, as it may in another cluster, c's cluster goes in front. One more label would not
// do: in a registry all metrics of one name have the same labels.
func (c *collector) registerAs(label string) error {
	cfg := c.node.cfg
	for value := cfg.Name; ; value = cfg.Cluster + "/" + value {
		c.registerer = prometheus.WrapRegistererWith(prometheus.Labels{label: value}, cfg.Metrics)
		err := c.registerer.Register(c)
		var taken prometheus.AlreadyRegisteredError
		if !errors.As(err, &taken) {
			return err
		}
		other, ok := taken.ExistingCollector.(*collector)
		if !ok || other.node.cfg.Name == cfg.Name && other.node.cfg.Cluster == cfg.Cluster {
			return err
		}
	}
}

func (c *collector) unregister() {
	if c != nil {
		c.registerer.Unregister(c)
	}
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("scuttlebutt_"+name, help, labels, nil)
}

var (
	descExchanges  = desc("exchanges_total", "Gossip exchanges that this node initiated, by result.", "result")
	descAnswered   = desc("exchanges_answered_total", "Gossip exchanges that peers initiated and this node answered.")
	descUpdates    = desc("updates_total", "Updates by direction: sent, received (new to this node), redundant (already known), or written (locally).", "direction")
	descBytes      = desc("bytes_total", "Bytes of encoded messages, excluding transport overhead.", "direction", "channel")
	descMessages   = desc("messages_total", "Protocol messages, by direction and kind.", "direction", "kind")
	descDropped    = desc("dropped_total", "Messages that were rejected or could not be sent, by reason.", "reason")
	descTransport  = desc("transport_total", "Events counted by the transport, by counter name.", "counter")
	descLive       = desc("live_updates_total", "Updates pushed over links, by direction: sent, received (new to this node), or redundant (already known).", "direction")
	descLiveGaps   = desc("live_gaps_total", "Live messages that could not be fully applied because earlier updates were missing.")
	descLinks      = desc("links", "Open connections that carry live updates.")
	descSeeds      = desc("failed_seeds", "Seed addresses through which this node failed to join; 0 when it has other members.")
	descOpenHoles  = desc("open_holes_total", "Batches applied that omit a superseded update whose replacement has not arrived yet.")
	descRefused    = desc("batches_refused_total", "Batches of updates that were rejected instead of applied.")
	descGaps       = desc("gaps_total", "Batches that started beyond this node's version vector, leaving a gap.")
	descPulls      = desc("pulls_total", "Requests for more updates that this node sent within an exchange.")
	descCatchUps   = desc("catch_ups_total", "Catch-ups (bulk transfers from one peer) that this node started.")
	descCatchUp    = desc("catch_up_versions", "Versions in the current catch-up, by state: have (received) or lacking (remaining); 0 when there is no catch-up.", "state")
	descHeld       = desc("held_total", "Batches applied only in part because an update's timestamp was too far in the future.")
	descForks      = desc("forks_total", "Update IDs seen with two different contents, which means that two processes wrote as one replica.")
	descEpochs     = desc("epochs_total", "New incarnations that this node began while running.")
	descConflicts  = desc("type_conflicts_total", "Peers found to have attached a different model type to a space.")
	descMismatches = desc("mismatches_total", "Times that a peer had the same version vector as this node but a different state.")
	descCleanings  = desc("cleanings_total", "Snapshots that peers granted for a resync.")
	descRebased    = desc("rebased_total", "Resyncs that finished comparing states with a peer.")
	descRepairs    = desc("repairs_total", "Resyncs that began to compare states with a peer.")
	descRepaired   = desc("repaired_updates_total", "Updates received through repair.")
	descRepairedB  = desc("repaired_bytes_total", "Bytes of keys and values received through repair.")
	descDamaged    = desc("damaged_updates_total", "Updates found to be corrupted in memory or missing from their model.")
	descReports    = desc("reports_total", "Reports that this node wrote to tell other members which updates it has.")
	descCollected  = desc("collected_updates_total", "Tombstones and expired updates that were garbage collected.")
	descCollectedB = desc("collected_bytes_total", "Bytes of keys and values in tombstones and expired updates that were garbage collected.")
	descResets     = desc("resets_total", "Times that a resync removed updates that had been deleted or superseded elsewhere.")
	descDead       = desc("reset_updates_total", "Updates that resyncs removed because they had been deleted or superseded elsewhere.")
	descDeadB      = desc("reset_bytes_total", "Bytes of keys and values in the updates that resyncs removed.")
	descVanished   = desc("vanished_total", "Replicas pruned from the version vector.")

	descRetired    = desc("retired_nodes", "Node names with a retired incarnation: the node left, was retired, or restarted.")
	descLag        = desc("stable_lag_seconds", "Age of the oldest tombstone or expired update awaiting garbage collection; 0 when there is none.")
	descBlocked    = desc("collection_blocked", "Number of reasons that tombstone collection is currently waiting; see Status.Waiting.")
	descWaitingFor = desc("collection_waiting_for", "1 for each node that tombstone collection is waiting for, up to 100 nodes.", "peer")
	descDeadBytes  = desc("dead_bytes", "Bytes of tombstones and expired updates held in a space.", "space")
	descClock      = desc("clock_ahead_seconds", "How far this node's clock is ahead of the cluster's time; negative if it is behind.")
	descUnreadable = desc("undecodable_total", "Reads of values that could not be decoded into the reader's type.")
	descClean      = desc("clean", "1 while the state reflects exactly the updates in the version vector, 0 while a superseding update is still missing.")
	descSynced     = desc("synced", "1 once this node has received the data that its peers had when it started, otherwise 0.")
	descPending    = desc("pending", "Versions that this node was missing when it last compared with its peers.")
	descReplicas   = desc("replicas", "Replicas (node incarnations) that this node tracks.")
	descMembers    = desc("members", "Known nodes, including this one, by state.", "state")
	descRetained   = desc("retained_updates", "Updates held in a space, including tombstones.", "space")
	descTombstones = desc("tombstones", "Tombstones held in a space.", "space")
	descExpired    = desc("expired_updates", "Expired updates held in a space until they are garbage collected.", "space")
	descLimit      = desc("space_limit", "Configured limit of a space in keys or bytes; +Inf if there is none.", "space", "limit")
	descQuota      = desc("quota_refused_total", "Local writes rejected because the space was full.", "space")
	descWatchers   = desc("watchers", "Active watches.")
	descUnseen     = desc("watch_pending", "Changes queued for watches, including those being delivered.")
	descStored     = desc("stored_bytes", "Bytes of keys and values held in a space.", "space")
)

// scalars are the metrics without labels that come straight from the engine.
var scalars = []struct {
	desc  *prometheus.Desc
	value func(engine.Stats) uint64
}{
	{descAnswered, func(s engine.Stats) uint64 { return s.Exchanges.Answered }},
	{descOpenHoles, func(s engine.Stats) uint64 { return s.OpenHoles }},
	{descRefused, func(s engine.Stats) uint64 { return s.BatchesRefused }},
	{descLiveGaps, func(s engine.Stats) uint64 { return s.LiveGaps }},
	{descGaps, func(s engine.Stats) uint64 { return s.Gaps }},
	{descPulls, func(s engine.Stats) uint64 { return s.Pulls }},
	{descCatchUps, func(s engine.Stats) uint64 { return s.CatchUps }},
	{descHeld, func(s engine.Stats) uint64 { return s.Held }},
	{descForks, func(s engine.Stats) uint64 { return s.Forks }},
	{descEpochs, func(s engine.Stats) uint64 { return s.Epochs }},
	{descUnauthorized, func(s engine.Stats) uint64 { return s.Unauthorized }},
	{descConflicts, func(s engine.Stats) uint64 { return s.TypeConflicts }},
	{descMismatches, func(s engine.Stats) uint64 { return s.Mismatches }},
	{descCleanings, func(s engine.Stats) uint64 { return s.Cleanings }},
	{descRebased, func(s engine.Stats) uint64 { return s.Rebased }},
	{descRepairs, func(s engine.Stats) uint64 { return s.Repairs }},
	{descRepaired, func(s engine.Stats) uint64 { return s.Repaired }},
	{descRepairedB, func(s engine.Stats) uint64 { return s.RepairedBytes }},
	{descDamaged, func(s engine.Stats) uint64 { return s.Damaged }},
	{descReports, func(s engine.Stats) uint64 { return s.Reports }},
	{descCollected, func(s engine.Stats) uint64 { return s.Collected }},
	{descCollectedB, func(s engine.Stats) uint64 { return s.CollectedBytes }},
	{descResets, func(s engine.Stats) uint64 { return s.Resets }},
	{descDead, func(s engine.Stats) uint64 { return s.Dead }},
	{descDeadB, func(s engine.Stats) uint64 { return s.DeadBytes }},
	{descVanished, func(s engine.Stats) uint64 { return s.Vanished }},
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, s := range scalars {
		ch <- s.desc
	}
	for _, d := range []*prometheus.Desc{
		descExchanges, descUpdates, descLive, descLinks, descSeeds, descBytes, descMessages, descDropped, descTransport,
		descRetired, descLag, descBlocked, descWaitingFor, descDeadBytes, descClean, descPending, descCatchUp, descReplicas, descMembers, descRetained, descTombstones, descExpired, descStored, descLimit, descQuota,
		descWatchers, descUnseen, descSynced, descClock, descUnreadable, descRefusedUpdates, descFailing, descLogged, descCommits, descSnapshots, descReloadFailed,
	} {
		ch <- d
	}
	c.staleness.Describe(ch)
	c.describeThrottle(ch)
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	count := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	var status Status
	var replicas int // without a copy of the vector
	c.node.status(&status, func() { replicas = c.node.engine.Replicas() })
	stats := status.Stats
	for _, s := range scalars {
		count(s.desc, s.value(stats))
	}
	count(descExchanges, stats.Exchanges.Equal, "equal")
	count(descExchanges, stats.Exchanges.Complete, "complete")
	count(descExchanges, stats.Exchanges.Partial, "partial")
	count(descExchanges, stats.Exchanges.Timeout, "timeout")
	count(descUpdates, stats.UpdatesSent, "sent")
	count(descUpdates, stats.UpdatesApplied, "received")
	count(descUpdates, stats.UpdatesRedundant, "redundant")
	count(descUpdates, stats.UpdatesWritten, "written")
	count(descLive, stats.LiveSent, "sent")
	count(descLive, stats.LiveApplied, "received")
	count(descLive, stats.LiveRedundant, "redundant")
	gauge(descLinks, float64(status.Links))
	gauge(descSeeds, float64(len(status.FailedSeeds)))
	c.collectMessages(count)
	if t, ok := c.node.transport.(transportCounters); ok {
		for name, v := range t.Counters() {
			count(descTransport, v, name)
		}
	}
	c.node.refusals.collect(count)
	c.node.reloads.collect(gauge)
	count(descUnreadable, c.node.counters.undecodable.Load())
	gauge(descClean, oneIf(status.Clean))
	gauge(descSynced, oneIf(status.Synced))
	gauge(descClock, status.ClockAhead.Seconds())
	gauge(descPending, float64(status.Pending))
	gauge(descCatchUp, float64(status.CatchUp.Have), "have")
	gauge(descCatchUp, float64(status.CatchUp.Want-status.CatchUp.Have), "lacking")
	gauge(descReplicas, float64(replicas))
	gauge(descRetired, float64(status.Retired))
	gauge(descBlocked, float64(len(status.Waiting)))
	collectWaitingFor(gauge, status.WaitingFor)
	lag := 0.0
	if !status.Oldest.IsZero() {
		lag = max(time.Since(status.Oldest).Seconds(), 0)
	}
	gauge(descLag, lag)
	gauge(descWatchers, float64(c.node.watches.count.Load()))
	gauge(descUnseen, float64(c.node.watches.pending.Load()))
	c.collectMembers(gauge)
	collectSpaces(count, gauge, status.Spaces)
	c.staleness.Collect(ch)
	collectStore(count, gauge, status.Store)
	c.collectThrottle(ch, status.Rates, count, gauge)
}

func (c *collector) collectMessages(count func(*prometheus.Desc, uint64, ...string)) {
	counters := &c.node.counters
	for direction, name := range []string{outgoing: "sent", incoming: "received"} {
		for ch := range counters.bytes[direction] {
			count(descBytes, counters.bytes[direction][ch].Load(), name, transport.Channel(ch).String())
		}
		for k := engine.Syn; int(k) < kinds; k++ {
			count(descMessages, counters.messages[direction][k].Load(), name, k.String())
		}
	}
	for r := range counters.dropped {
		count(descDropped, counters.dropped[r].Load(), reason(r).String())
	}
}

func (c *collector) collectMembers(gauge func(*prometheus.Desc, float64, ...string)) {
	var members [transport.Left + 1]int
	for _, m := range c.node.Members() {
		if int(m.State) < len(members) {
			members[m.State]++
		}
	}
	for s, n := range members {
		gauge(descMembers, float64(n), transport.State(s).String())
	}
}

// maxWaitingForSeries limits the series of collection_waiting_for on one node.
const maxWaitingForSeries = 100

// collectWaitingFor reports the nodes that collection waits for.
func collectWaitingFor(gauge func(*prometheus.Desc, float64, ...string), names []string) {
	for _, name := range names[:min(len(names), maxWaitingForSeries)] {
		if utf8.ValidString(name) { // names come from the network, and an invalid label value panics
			gauge(descWaitingFor, 1, name)
		}
	}
}

// collectSpaces reports the attached spaces by name. All others are one, of the
// empty name: their names come from the network, and so does their number.
func collectSpaces(count func(*prometheus.Desc, uint64, ...string), gauge func(*prometheus.Desc, float64, ...string), spaces []engine.SpaceStatus) {
	var relayed engine.SpaceStatus
	report := func(s engine.SpaceStatus) {
		gauge(descRetained, float64(s.Updates), s.Space)
		gauge(descTombstones, float64(s.Tombstones), s.Space)
		gauge(descExpired, float64(s.Expired), s.Space)
		gauge(descDeadBytes, float64(s.DeadBytes), s.Space)
		gauge(descStored, float64(s.Bytes), s.Space)
	}
	for _, s := range spaces {
		if s.Attached {
			report(s)
			gauge(descLimit, limit(int64(s.Limits.MaxKeys)), s.Space, "keys")
			gauge(descLimit, limit(s.Limits.MaxBytes), s.Space, "bytes")
			count(descQuota, s.Refused, s.Space)
			continue
		}
		relayed.Updates += s.Updates
		relayed.Tombstones += s.Tombstones
		relayed.Bytes += s.Bytes
		relayed.DeadBytes += s.DeadBytes
	}
	report(relayed)
}

// oneIf is a condition as a metric has it.
func oneIf(ok bool) float64 {
	if ok {
		return 1
	}
	return 0
}

// limit is a limit as the metric has it.
func limit(most int64) float64 {
	if most == 0 {
		return math.Inf(1)
	}
	return float64(most)
}
