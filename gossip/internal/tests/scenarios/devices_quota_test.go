//go:build long || race

package scenarios

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	sensorQuota  = 1000
	sensorMargin = 60_000
	readingSize  = 100
)

// A sensor is a device that has at most one live reading.
type sensor struct {
	*clockNode
	readings model.Map[string]
}

func startSensor(t *testing.T, dir string) *sensor {
	cfg := gossip.Config{Name: "sensor", Dir: dir, DeadMargin: sensorMargin}
	s := &sensor{clockNode: startSkewedDevice(t, cfg, 0)}
	fixture.Must(t, s.AttachWith("readings", &s.readings, gossip.SpaceConfig{MaxKeys: 3, MaxBytes: sensorQuota}))
	return s
}

// record writes readings until one is rejected. Of every two, it deletes the given number, and lets
// the others expire.
func (s *sensor) record(count, deletes int) error {
	for i := range count {
		key := fmt.Sprintf("%0*d", readingSize, time.Now().Unix())
		if err := s.readings.SetTTL(s.t.Context(), key, "", time.Second); err != nil {
			return fmt.Errorf("reading %d: %w", i, err)
		}
		if i%2 < deletes {
			fixture.Must(s.t, s.readings.Delete(s.t.Context(), key))
		}
		time.Sleep(2 * time.Second)
	}
	return nil
}

func TestOfflineDeviceQuota(t *testing.T) {
	for name, deletes := range map[string]int{"expiry": 0, "both": 1, "deletes": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, servers := startRightServers(t, 1)
				fixture.Must(t, servers[0].Attach("readings", new(model.Map[string])))
				dir := t.TempDir()
				s := startSensor(t, dir)
				s.syncOnce(servers[0].Node, gossip.SyncConfig{}, time.Minute)

				// Dead readings leave room, before and after a restart. Live ones still count.
				const twoQuotas = 2 * sensorQuota / readingSize
				fixture.Must(t, s.record(twoQuotas, deletes))
				fixture.Must(t, s.Close())
				s = startSensor(t, dir)
				fixture.Must(t, s.record(twoQuotas, deletes))
				err := s.readings.Set(t.Context(), "large", strings.Repeat("v", sensorQuota))
				if !errors.Is(err, gossip.ErrQuota) {
					t.Errorf("with live data beyond the quota: got %v, want ErrQuota", err)
				}

				// The margin is shared by three spaces, and overhead doubles the size of a reading.
				const oneShare = sensorMargin / 3 / (2 * readingSize)
				if err := s.record(oneShare, deletes); !errors.Is(err, gossip.ErrQuota) {
					t.Errorf("with dead data beyond the margin: got %v, want ErrQuota", err)
				}

				// Collection makes room for the next outage.
				disconnect := s.stayConnected(servers[0].Node, true)
				time.Sleep(time.Minute)
				disconnect()
				time.Sleep(11 * time.Minute) // the server counts toward a majority for RemoveAfter
				fixture.Must(t, s.record(twoQuotas, deletes))
			})
		})
	}
}
