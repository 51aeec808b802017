package outages

import (
	"testing"
	"time"
)

func TestOutages(t *testing.T) {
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
			workloads: []workload{sessions},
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
			name:      "others-restart-from-disk",
			setup:     setup{nodes: 3, stored: true},
			workloads: []workload{queue},
			past:      unused,
			script:    func(r *run) { r.outage(r.oldest(1), 3*time.Minute, wait(20*time.Second), restartOthers(leave)) },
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
	})
}
