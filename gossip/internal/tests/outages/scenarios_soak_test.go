//go:build long && soak

package outages

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// longKey is the padding with which a few thousand tombstones take megabytes.
const longKey = 950

// Deletes win even if their tombstones take several megabytes, and far more than the live data.
func TestLargeReserves(t *testing.T) {
	playAll(t, []scenario{
		{
			name:      "brief-return-after-all-keys-are-deleted",
			setup:     setup{nodes: 3},
			workloads: []workload{records(200, longKey, 10*time.Second)},
			past:      busy,
			script: func(r *run) {
				r.outage(r.oldest(1), 14*time.Minute, wait(12*time.Minute), returnBriefly(2*time.Second, 1e6))
			},
		},
		{
			name:      "deploys-while-the-keys-turn-over",
			setup:     setup{nodes: 3},
			workloads: []workload{records(50, longKey, 10*time.Second), turnover},
			past:      busy,
			script: func(r *run) {
				events := slices.Repeat([]event{wait(time.Minute), restartOthers(leave)}, 3)
				r.outage(r.oldest(1), 16*time.Minute, append(events, stopCreating)...)
			},
		},
		{
			name:      "many-pods-delete-in-many-spaces",
			setup:     setup{nodes: 3, spaces: 200},
			workloads: []workload{records(200, 0, 2*time.Minute)},
			past:      busy,
			script: func(r *run) {
				events := slices.Repeat([]event{wait(20 * time.Second), replaceOthers(leave)}, 8)
				r.outage(r.oldest(1), 15*time.Minute, events...)
			},
		},
	})
}

// records returns a workload whose keys all exist when the outage begins. The minority updates half
// of them. The majority then deletes all of them, over about the given time.
func records(rate, keyPadding int, spread time.Duration) workload {
	plan := func(r *rand.Rand) []request {
		update := request{delay: busy.busy + detectAfter, side: pick(r, minoritySide, majoritySide)}
		remove := request{delay: between(r, time.Second, spread), side: majoritySide, delete: true}
		return []request{{}, update, remove}
	}
	return workload{name: "records", rate: rate, size: 20, plan: plan, keyPadding: keyPadding, isStock: true}
}

// turnover keeps a constant number of keys, which only the majority changes.
var turnover = workload{name: "turnover", rate: 26, size: 20, plan: planTurnover, keyPadding: longKey}

func planTurnover(*rand.Rand) []request {
	return []request{{side: majoritySide}, {delay: time.Minute, side: majoritySide, delete: true}}
}

// stopCreating makes the client only finish the plans of its keys.
func stopCreating(r *run) { r.client.creating = false }
