//go:build long

package virtual

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

func TestMaxLagUnderOverload(t *testing.T) {
	cases := []struct {
		name           string
		nodes, writers int
		load           siteLoad
	}{
		{"several writers", 4, 4, siteLoad{size: 2000, rate: siteLine / 2}},
		{"overwrites", 4, 1, siteLoad{size: 2000, rate: 2 * siteLine, keys: 1000}},
		{"import", 4, 1, siteLoad{size: 50_000, rate: 1000 * siteLine}},
		{"inserts", 4, 1, siteLoad{size: 1000, rate: 2 * siteLine}},
		{"small values", 4, 2, siteLoad{size: 100, rate: siteLine}},
		{"large values", 4, 1, siteLoad{size: 200_000, rate: 2 * siteLine}},
		{"several overwriters", 4, 4, siteLoad{size: 2000, rate: siteLine / 2, keys: 200}},
		{"large zones", 20, 1, siteLoad{size: 2000, rate: 2 * siteLine}},
		{"large zones with several writers", 20, 4, siteLoad{size: 2000, rate: siteLine / 2}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := startLagSites(t, c.nodes, c.nodes)
				for _, n := range s.near[:c.writers] {
					go s.write(n, c.load)
				}
				s.expect(30, siteLine*2/3, s.far...)
			})
		})
	}
}

// The outage ends before failure detection notices it, unless the test forces that.
func TestMaxLagThroughOutage(t *testing.T) {
	for _, detected := range []bool{false, true} {
		t.Run(fmt.Sprint("detected=", detected), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := startLagSites(t, 3, 3)
				for _, n := range s.near[:2] {
					go s.write(n, siteLoad{size: 10_000, rate: siteLine})
				}
				s.expect(5, siteLine/2, s.far...)

				s.net.Partition(s.farNames)
				if detected {
					s.net.DetectFailures()
				} else {
					time.Sleep(3500 * time.Millisecond)
				}
				s.expect(10, 2*siteLine*95/100)

				s.net.Heal()
				for range 7 {
					s.expect(10, siteLine/10)
				}
				s.expect(10, siteLine/2, s.far...)
			})
		})
	}
}
