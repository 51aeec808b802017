//go:build long

package monitor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const (
	deadDataWarning = `level=WARN msg="dead data outweighs live data`
	expiringBytes   = 60_000 // written each second
)

// A watchedCluster has the nodes a, b, and c, with their logs and metrics.
type watchedCluster struct {
	t        *testing.T
	net      *memnet.Network
	registry *prometheus.Registry
	nodes    map[string]*fixture.Node
	logs     map[string]*fixture.Log
}

func startWatchedCluster(t *testing.T, flow gossip.FlowControl) *watchedCluster {
	c := &watchedCluster{
		t: t, net: memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}}), registry: prometheus.NewRegistry(),
		nodes: map[string]*fixture.Node{}, logs: map[string]*fixture.Log{},
	}
	setFlow := func(cfg *gossip.Config) { cfg.Flow = flow }
	for _, name := range []string{"a", "b", "c"} {
		c.logs[name] = new(fixture.Log)
		c.nodes[name] = fixture.Start(t, c.net, name, c.logs[name].Use, fixture.Metrics(c.registry), setFlow)
		fixture.Must(t, c.nodes[name].Synced(t.Context()))
		c.nodes[name].Set(t, name, "v")
	}
	time.Sleep(time.Minute)
	return c
}

// write makes node a write expiring values for the duration d.
func (c *watchedCluster) write(d, ttl time.Duration) {
	value := strings.Repeat("v", expiringBytes)
	for range d / time.Second {
		fixture.Must(c.t, c.nodes["a"].Map.SetTTL(c.t.Context(), time.Now().String(), value, ttl))
		time.Sleep(time.Second)
	}
}

// checkCauses checks the nodes that the metrics of the observers name.
func (c *watchedCluster) checkCauses(observers, want []string) {
	c.t.Helper()
	metrics := fixture.Scrape(c.t, c.registry)
	for _, node := range observers {
		var got []string
		for _, peer := range []string{"a", "b", "c"} {
			if metrics[fmt.Sprintf(`scuttlebutt_dead_data_held_for{node=%q,peer=%q}`, node, peer)] == 1 {
				got = append(got, peer)
			}
		}
		if !slices.Equal(got, want) {
			c.t.Errorf("at %s, %s names %q, want %q; it waits because %q", time.Now().Format(time.TimeOnly), node, got, want, c.nodes[node].Status().Waiting)
		}
	}
}

// The warning and the metric name only the cause. The metric is steady despite early collections, and ends with the fault.
func TestDeadDataWarningNamesTheCause(t *testing.T) {
	for _, tt := range []struct {
		name            string
		observers, want []string
		fault           func(*memnet.Network)
	}{
		{"failed", []string{"a", "b"}, []string{"c"}, func(net *memnet.Network) { net.Partition([]string{"c"}) }},
		{"no majority", []string{"a"}, []string{"b", "c"}, func(net *memnet.Network) { net.Partition([]string{"a"}) }},
		{"slow", []string{"a", "b"}, []string{"c"}, func(net *memnet.Network) { net.SetBandwidth("c", 8*expiringBytes/2) }},
		{"slow writer", []string{"a", "b", "c"}, []string{"a"}, func(net *memnet.Network) { net.SetBandwidth("a", 8*expiringBytes/2) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				flow := gossip.FlowQuota
				if tt.name == "slow writer" {
					flow = gossip.FlowOff // a throttled writer does not hold up collection
				}
				c := startWatchedCluster(t, flow)
				tt.fault(c.net)
				c.write(3*time.Minute, time.Minute)
				for range 8 {
					c.checkCauses(tt.observers, tt.want)
					c.write(20*time.Second, time.Minute)
				}
				for _, node := range tt.observers {
					lines := c.logs[node].Lines(deadDataWarning)
					if len(lines) != 1 || !strings.Contains(lines[0], fmt.Sprint(tt.want)) {
						t.Errorf("%s logged %q, want one warning that names %q", node, lines, tt.want)
					}
				}

				c.net.Heal()
				c.net.SetBandwidth("a", 0)
				c.net.SetBandwidth("c", 0)
				c.write(90*time.Second, time.Minute)
				c.checkCauses([]string{"a", "b", "c"}, nil)
			})
		})
	}
}

func TestNoDeadDataWarning(t *testing.T) {
	for name, run := range map[string]func(*watchedCluster){
		"short TTLs": func(c *watchedCluster) { c.write(4*time.Minute, time.Second) },
		"bulk deletes": func(c *watchedCluster) {
			key := func(i int) string { return fmt.Sprintf("%1000d", i) }
			for range 2 {
				for i := range 1200 {
					c.nodes["a"].Set(c.t, key(i), "v")
				}
				time.Sleep(2 * time.Minute)
				for i := range 1200 {
					c.nodes["a"].Delete(c.t, key(i))
				}
				time.Sleep(2 * time.Minute)
			}
		},
		"brief failure": func(c *watchedCluster) {
			c.write(time.Minute, time.Second)
			c.net.Partition([]string{"c"})
			c.write(10*time.Second, time.Second)
			c.net.Heal()
			c.write(time.Minute, time.Second)
		},
		"failure with little dead data": func(c *watchedCluster) {
			c.net.Partition([]string{"c"})
			c.nodes["a"].Delete(c.t, "a", "b", "c")
			time.Sleep(4 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startWatchedCluster(t, gossip.FlowQuota)
				run(c)
				c.checkCauses([]string{"a", "b", "c"}, nil)
				for node, log := range c.logs {
					if lines := log.Lines(deadDataWarning); len(lines) > 0 {
						t.Errorf("%s logged %q, want no warning", node, lines)
					}
				}
			})
		})
	}
}
