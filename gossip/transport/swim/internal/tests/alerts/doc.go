// Package alerts tests the rules in examples/monitoring/alerts.yml against the metrics of real
// nodes.
//
// Each scenario runs a deployment in virtual time, and scrapes its nodes once a minute. Then
// promtool evaluates the rules over that recording. A healthy deployment must raise no alert, and
// log no warning. A fault must raise its alerts, and no unrelated ones. The scenario then follows
// their advice, after which all alerts must end. In every scenario, the nodes must end with all
// confirmed writes, and without any key whose delete was confirmed.
//
// Every alert needs a fault that raises it. So does each side of an "or", without the help of the
// other sides. Nodes have the default settings, unless a scenario is about another one.
//
// Scenarios that involve seeds, keys, certificates, or firewalls use the real transport. The others
// use memnet, which is faster, and can limit bandwidth.
//
// The tests need promtool in the PATH. With -full, a device stays offline for days instead of
// hours, and a large cluster runs too.
//
//	go test -tags system ./gossip/transport/swim/internal/tests/alerts
package alerts
