package compare

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

const (
	maxWriters = 1000
	// maxPeerValue is the size of the largest value for memberlist, whose broadcasts must fit in a datagram.
	maxPeerValue = 1200
	// maxData limits the bytes of large values on all nodes together, because they share one process.
	maxData = 4e9
)

// workloadFlags defines the flags with which users describe their own workload.
func (o *options) workloadFlags(fs *flag.FlagSet) {
	v := &o.variant
	fs.IntVar(&v.Writers, "writers", 0, "total `number` of concurrent writers, spread evenly over the nodes (default: one per node)")
	fs.IntVar(&v.ValueSize, "value", cluster.ValueSize, "size of each value in `bytes`")
	fs.StringVar(&v.Type, "type", "map", "data `type`: "+strings.Join(cluster.DataTypes, ", ")+"; scuttlebutt only, except for map")
	fs.StringVar(&v.Store, "store", "", "give each node a store in the temporary directory, with this sync `mode`: always, interval, or never; scuttlebutt only (default: no store)")
}

// checkWorkload validates the flags of [options.workloadFlags].
func (o options) checkWorkload(fs *flag.FlagSet) error {
	v := o.variant
	_, knownMode := cluster.SyncModes[v.Store]
	data := float64(o.nodes) * float64(o.writers()) * float64(cmp.Or(o.n, manyKeys)) * float64(v.ValueSize)
	switch {
	case cli.Given(fs, "writers") && (v.Writers < 1 || v.Writers > maxWriters):
		return fmt.Errorf("-writers: %d, want 1 to %d", v.Writers, maxWriters)
	case v.ValueSize < cluster.MinValueSize || v.ValueSize > cluster.MaxValueSize:
		return fmt.Errorf("-value: %d, want %d to %d bytes", v.ValueSize, cluster.MinValueSize, cluster.MaxValueSize)
	case !slices.Contains(cluster.DataTypes, v.Type):
		return fmt.Errorf("-type: %q, want one of %s", v.Type, strings.Join(cluster.DataTypes, ", "))
	case v.Type == "counter" && cli.Given(fs, "value"):
		return errors.New("-value does not apply to -type counter")
	case v.Store != "" && !knownMode:
		return fmt.Errorf("-store: %q, want a sync mode: always, interval, or never", v.Store)
	case v.ValueSize > cluster.ValueSize && data > maxData:
		return fmt.Errorf("-nodes × -writers × -n × -value is %.1f GB, want at most %.0f GB, because all nodes share this machine's memory", data/1e9, maxData/1e9)
	}
	return nil
}

func (o options) writers() int { return cmp.Or(o.variant.Writers, o.nodes) }

// exclusiveFlag returns a flag in use that only this library supports, or "" if there is none.
func (o options) exclusiveFlag() string {
	switch v := o.variant; {
	case o.network.TLS:
		return "-tls"
	case o.network.Sign:
		return "-sign"
	case o.network.RefuseStreams:
		return "-refuse-streams"
	case o.network.Loss > 0:
		return "-loss"
	case v.Store != "":
		return "-store"
	case v.Type != "" && v.Type != "map":
		return "-type " + v.Type
	case v.ValueSize > maxPeerValue:
		return fmt.Sprintf("-value above %d", maxPeerValue)
	}
	return ""
}

// describeWorkload returns a sentence that describes the write load.
func (o options) describeWorkload() string {
	v := o.variant
	data := cmp.Or(v.Type, "map")
	if v.Type != "counter" {
		data += fmt.Sprintf(" with %d-byte values", cmp.Or(v.ValueSize, cluster.ValueSize))
	}
	store := "none"
	if v.Store != "" {
		store = "sync " + v.Store + ", all on one disk"
	}
	return fmt.Sprintf("Writers: %d in total. Data type: %s. Store: %s.", o.writers(), data, store)
}
