package metrics

import (
	"cmp"
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// A Registration is a collector that is registered under the name of a node.
type Registration struct {
	prometheus.Collector
	cluster, name string
	registerer    prometheus.Registerer // adds the label that names the node
}

// RegisterFor registers c with a node's name in the label "node". If r already adds that label, it
// uses "exported_node", as Prometheus does when labels collide.
func RegisterFor(r prometheus.Registerer, cluster, name string, c prometheus.Collector) (*Registration, error) {
	reg := &Registration{Collector: c, cluster: cluster, name: name}
	var first error
	for _, label := range []string{"node", "exported_node"} {
		err := reg.registerAs(r, label)
		if err == nil {
			return reg, nil
		}
		if errors.As(err, new(prometheus.AlreadyRegisteredError)) {
			return nil, err
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// registerAs uses the node's name as the value of label. If a node of another cluster has that
// value, it prepends the cluster name. A separate label would not work, because all metrics with
// one name in a registry must have the same labels.
func (reg *Registration) registerAs(r prometheus.Registerer, label string) error {
	for value := reg.name; ; value = reg.cluster + "/" + value {
		reg.registerer = prometheus.WrapRegistererWith(prometheus.Labels{label: value}, r)
		err := reg.registerer.Register(reg)
		taken, ok := errors.AsType[prometheus.AlreadyRegisteredError](err)
		if !ok {
			return err
		}

		other, ok := taken.ExistingCollector.(*Registration)
		sameNode := ok && other.name == reg.name && other.cluster == reg.cluster
		if !ok || sameNode {
			return err
		}
	}
}

// Unregister removes the collector from the registry. It does nothing if reg is nil.
func (reg *Registration) Unregister() {
	if reg != nil {
		reg.registerer.Unregister(reg)
	}
}
