//go:build long

package outages

import (
	"testing"
	"time"
)

// nearLimit is the longest outage in which the deletes of new keys must win under any load.
const nearLimit = removeAfter - 2*time.Second

func TestLongOutages(t *testing.T) {
	playAll(t, []scenario{
		{
			name:      "busy-queue",
			setup:     setup{nodes: 3},
			workloads: []workload{queue},
			past:      busy,
			script:    func(r *run) { r.outage(r.oldest(1), 6*time.Minute) },
		},
		{
			name:      "logouts-among-expiring-sessions",
			setup:     setup{nodes: 3},
			workloads: []workload{sessions, oldTokens},
			past:      busy,
			script:    func(r *run) { r.outage(r.oldest(1), 3*time.Minute) },
		},
		{
			name:      "cache-invalidations",
			setup:     setup{nodes: 3},
			workloads: []workload{cache},
			past:      busy,
			script:    func(r *run) { r.outage(r.oldest(1), 5*time.Minute) },
		},
		{
			name:      "others-crash-without-disks-after-a-lull",
			setup:     setup{nodes: 3},
			workloads: []workload{queue},
			past:      lull,
			script:    func(r *run) { r.outage(r.oldest(1), 3*time.Minute, wait(20*time.Second), restartOthers(crash)) },
		},
		{
			name:      "one-restart-and-late-writes-with-ttls",
			setup:     setup{nodes: 3},
			workloads: []workload{leases},
			past:      unused,
			script:    func(r *run) { r.outage(r.oldest(1), 5*time.Minute, wait(20*time.Second), restartOne(leave)) },
		},
		{
			name:      "deploy-while-a-reader-is-cut-off",
			setup:     setup{nodes: 2},
			workloads: []workload{queue},
			past:      unused,
			script: func(r *run) {
				reader := r.addReader()
				r.client.serve(10 * time.Second)
				r.outage([]*node{reader}, 3*time.Minute, wait(20*time.Second), replaceOthers(leave))
			},
		},
		{
			name:      "group-members-restart",
			setup:     setup{nodes: 3, inGroup: true},
			workloads: mixed,
			past:      unused,
			script:    func(r *run) { r.outage(r.oldest(1), 3*time.Minute, wait(20*time.Second), restartOthers(leave)) },
		},
		{
			name:      "busy-queue-until-just-under-the-limit",
			setup:     setup{nodes: 3},
			workloads: []workload{queue},
			past:      busy,
			script:    func(r *run) { r.outage(r.oldest(1), nearLimit) },
		},
		{
			name:      "group-deploy-until-just-under-the-limit",
			setup:     setup{nodes: 3, inGroup: true},
			workloads: light,
			past:      unused,
			script:    func(r *run) { r.outage(r.oldest(1), nearLimit, wait(time.Minute), replaceOthers(leave)) },
		},
		{
			name:      "two-of-five-while-others-crash",
			setup:     setup{nodes: 5},
			workloads: mixed,
			past:      lull,
			script:    func(r *run) { r.outage(r.oldest(2), 4*time.Minute, wait(30*time.Second), restartOthers(crash)) },
		},
		{
			name:      "both-sides-of-a-stored-group-restart",
			setup:     setup{nodes: 3, stored: true, inGroup: true},
			workloads: mixed,
			past:      unused,
			script: func(r *run) {
				r.outage(r.oldest(1), 4*time.Minute, wait(40*time.Second), restartMinority, restartOthers(crash))
			},
		},
		{
			name:      "newcomer-is-cut-off-once-synced",
			setup:     setup{nodes: 3},
			workloads: []workload{leases},
			past:      unused,
			script: func(r *run) {
				r.outage([]*node{r.addReader()}, 5*time.Minute, wait(20*time.Second), restartOthers(leave))
			},
		},
		{
			name:      "two-outages-that-together-exceed-the-limit",
			setup:     setup{nodes: 3, stored: true},
			workloads: light,
			past:      busy,
			script: func(r *run) {
				flapping := r.oldest(1)
				r.outage(flapping, 6*time.Minute)
				r.stayConnected(5 * time.Second)
				r.outage(flapping, 6*time.Minute, wait(time.Minute), restartOthers(crash))
			},
		},
		{
			name:      "revocations-through-deploys-and-a-brief-return",
			setup:     setup{nodes: 3, spaces: 8},
			workloads: []workload{oldTokens},
			past:      busy,
			script: func(r *run) {
				r.outage(r.oldest(1), 14*time.Minute,
					wait(20*time.Second), restartOthers(crash), replaceOthers(leave),
					wait(12*time.Minute), returnBriefly(time.Second, 1e4))
			},
		},
		pastLimit("3s-past-the-limit", 3*time.Second),
		pastLimit("12s-past-the-limit", 12*time.Second),
		pastLimit("25s-past-the-limit", 25*time.Second),
		{
			name:      "group-far-past-the-limit",
			setup:     setup{nodes: 3, inGroup: true},
			workloads: []workload{leases, queue.at(4), oldTokens},
			past:      busy,
			script:    func(r *run) { r.outage(r.oldest(1), 13*time.Minute) },
		},
	})
}

// pastLimit returns an outage that ends while the nodes collect the tombstones that they had kept. One node has
// restarted, so the nodes have not all seen the outage begin.
func pastLimit(name string, excess time.Duration) scenario {
	return scenario{
		name:      name,
		setup:     setup{nodes: 3},
		workloads: []workload{leases},
		past:      busy,
		script:    func(r *run) { r.outage(r.oldest(1), removeAfter+excess, wait(time.Minute), restartOne(crash)) },
	}
}
