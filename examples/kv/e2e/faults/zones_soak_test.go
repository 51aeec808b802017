//go:build system && soak && linux

package faults

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

const (
	nearHost, farHost = 0, 1 // each runs all daemons of one zone
	zoneSize          = 4
	steadyInterval    = 100 * time.Millisecond
	steadyLoad        = 0.4 // as a share of the line

	// A zone has caught up if it stays within maxStaleness for holdTime.
	maxStaleness = 2 * time.Second
	holdTime     = 10 * time.Second

	reconnectTime = 30 * time.Second // allows for TCP's backoff and for rejoining failed members
)

// A zone that has fallen behind on a shared line catches up while writes continue. The test needs
// tc from iproute2, and a kernel with the htb queue and the u32 filter.
func TestZoneRecovers(t *testing.T) {
	t.Run("outage", func(t *testing.T) {
		const outage = 20 * time.Second
		z := startZones(t, 2e6)

		z.network.partition([hosts]int{farHost: 1})
		time.Sleep(outage)
		if got := z.read(); got < outage-maxStaleness {
			t.Fatalf("the far zone is %v behind after the outage, want about %v", got, outage)
		}
		z.network.partition([hosts]int{})

		z.checkRecovery(steadyLoad * z.bytesPerSecond * outage.Seconds())
	})

	t.Run("import", func(t *testing.T) {
		const size = 15e6
		z := startZones(t, 20e6)

		z.startImport(size / z.recordSize())
		z.checkRecovery(size)
	})
}

// A series is a sequence of records that are due at regular times.
type series struct {
	prefix   string
	count    int
	size     int // of each value, in bytes
	start    time.Time
	interval time.Duration
	shown    int // the number of consecutive records that all far daemons show
}

func (s *series) key(i int) string { return fmt.Sprint(s.prefix, i) }

func (s *series) due(i int) time.Time { return s.start.Add(time.Duration(i) * s.interval) }

// value returns the value of a record, which cannot be compressed.
func (s *series) value(i int) []byte {
	var seed [32]byte
	copy(seed[:], s.key(i))
	value := make([]byte, s.size)
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
	return value
}

// twoZones is a cluster whose near zone writes, and whose far zone is behind one shared line.
type twoZones struct {
	t              *testing.T
	network        *network
	bytesPerSecond float64
	near, far      []*daemon
	series         []*series
	delivered      int // bytes of values that all far daemons show
}

// startZones starts a cluster and its steady load, and waits until the far zone keeps up.
func startZones(t *testing.T, bitsPerSecond float64) *twoZones {
	z := &twoZones{t: t, network: newNetwork(t), bytesPerSecond: bitsPerSecond / 8}
	z.shape(nearHost, farHost)
	z.shape(farHost, nearHost)
	z.near = z.startZone("near", nearHost)
	z.far = z.startZone("far", farHost)
	time.Sleep(5 * time.Second) // for the zones to choose their bridges

	z.startWriter()
	if _, ok := z.awaitCatchUp(reconnectTime); !ok {
		t.Fatalf("the far zone is %v behind under the steady load alone", z.read())
	}
	return z
}

// shape limits one direction of the line, with a queue of 200 ms. The test's own requests match no
// filter, so they are neither delayed nor counted.
func (z *twoZones) shape(from, to int) {
	// Without this, the queue would receive packets of up to 64 kB.
	noOffload := z.network.hosts[from].Enter("ip", "link", "set", "eth0", "gso_max_segs", "1")
	if err := proctest.Run(noOffload); err != nil {
		z.t.Fatal(err)
	}

	link := z.network.link(to)
	z.tc("qdisc add dev %s root handle 1: htb", link)
	z.tc("class add dev %s parent 1: classid 1:1 htb rate %.0fbit quantum 1514 burst 8k cburst 8k", link, 8*z.bytesPerSecond)
	z.tc("qdisc add dev %s parent 1:1 bfifo limit %.0f", link, 0.2*z.bytesPerSecond)
	z.tc("filter add dev %s parent 1: protocol ip u32 match ip src %s flowid 1:1", link, z.network.ip(from))
}

func (z *twoZones) tc(format string, args ...any) []byte {
	line := fmt.Sprintf(format, args...)
	out, err := exec.Command("tc", strings.Fields(line)...).CombinedOutput()
	if err != nil {
		z.t.Fatalf("tc %s: %v\n%s", line, err, out)
	}
	return out
}

// crossed returns the kernel's count of the bytes that have reached the far zone, with headers.
func (z *twoZones) crossed() int64 {
	out := z.tc("-statistics -json qdisc show dev %s parent 1:1", z.network.link(farHost))
	var queues []struct{ Bytes int64 }
	if err := json.Unmarshal(out, &queues); err != nil || len(queues) != 1 {
		z.t.Fatalf("tc printed %s (%v), want one queue", out, err)
	}
	return queues[0].Bytes
}

func (z *twoZones) startZone(zone string, host int) (daemons []*daemon) {
	ip := z.network.ip(host)
	for i := range zoneSize {
		http := fmt.Sprint(ip, ":", 8000+i)
		d := &daemon{node: fmt.Sprint(zone, i), url: "http://" + http}
		cmd := z.network.hosts[host].Enter(filepath.Join(proctest.PreparedDir(), "kv"),
			"-name", d.node, "-zone", zone, "-http", http, "-key", "plain", "-access", "anyone",
			"-bind", fmt.Sprint(ip, ":", 7946+i), "-join", z.network.ip(nearHost)+":7946")
		d.child = proctest.Start(z.t, d.node, cmd)
		daemons = append(daemons, d)
	}

	for _, d := range daemons {
		d.child.Await("readiness", func() bool {
			_, err := d.call("GET", "/readyz")
			return err == nil
		})
	}
	return daemons
}

// recordSize returns the size of the values that add up to the steady load.
func (z *twoZones) recordSize() int {
	return int(steadyLoad * z.bytesPerSecond * steadyInterval.Seconds())
}

// startWriter writes the steady load until the test ends.
func (z *twoZones) startWriter() {
	s := &series{prefix: "steady", count: math.MaxInt, size: z.recordSize(), start: time.Now(), interval: steadyInterval}
	z.series = append(z.series, s)

	var writer sync.WaitGroup
	writer.Go(func() { z.write(z.t.Context(), z.near[1], s) })
	z.t.Cleanup(writer.Wait)
}

// write writes a series. It retries failed writes, which count as stale.
func (z *twoZones) write(ctx context.Context, d *daemon, s *series) {
	for i := 0; ctx.Err() == nil; {
		time.Sleep(time.Until(s.due(i)))
		r, err := d.request(requestTimeout, "PUT", "/v1/kv/"+s.key(i), string(s.value(i)), "")
		if err != nil || r.code/100 != 2 {
			z.t.Logf("%s: PUT %s = %+v, %v", d.node, s.key(i), r, err)
			time.Sleep(time.Second)
			continue
		}
		i++
	}
}

// startImport starts kv import in the near zone. All of its records are due at once.
func (z *twoZones) startImport(count int) {
	s := &series{prefix: "import", count: count, size: z.recordSize()}
	var input bytes.Buffer
	for i := range count {
		fmt.Fprintf(&input, `{"key":%q,"value":%q}`+"\n", s.key(i), base64.StdEncoding.EncodeToString(s.value(i)))
	}

	s.start = time.Now()
	z.series = append(z.series, s)
	cmd := exec.Command(filepath.Join(proctest.PreparedDir(), "kv"), "import", "-http", z.near[1].url, "-")
	cmd.Stdin = &input
	proctest.Start(z.t, "kv import", cmd)
}

// read reads new records in the far zone, and returns the age of the oldest one that is missing.
// Records that become due meanwhile count as missing, so it returns even if the writer is faster.
func (z *twoZones) read() (staleness time.Duration) {
	now := time.Now()
	for _, s := range z.series {
		for s.shown < s.count && s.due(s.shown).Before(now) {
			if !z.allShow(s.key(s.shown), string(s.value(s.shown))) {
				break
			}
			s.shown++
			z.delivered += s.size
		}
	}

	for _, s := range z.series {
		if s.shown < s.count {
			staleness = max(staleness, time.Since(s.due(s.shown)))
		}
	}
	return staleness.Round(time.Millisecond)
}

func (z *twoZones) allShow(key, value string) bool {
	for _, d := range z.far {
		if got, err := d.call("GET", "/v1/kv/"+key); err != nil || got != value {
			return false
		}
	}
	return true
}

// progress holds the line's totals at one time.
type progress struct {
	at        time.Time
	crossed   int64
	delivered int
}

func (z *twoZones) progress() progress { return progress{time.Now(), z.crossed(), z.delivered} }

// awaitCatchUp returns the progress at the time when the far zone caught up, or at the limit.
func (z *twoZones) awaitCatchUp(limit time.Duration) (p progress, ok bool) {
	deadline := time.Now().Add(limit)
	for wasBehind := true; ; time.Sleep(100 * time.Millisecond) {
		isBehind := z.read() > maxStaleness
		switch {
		case isBehind && time.Now().After(deadline):
			return z.progress(), false
		case !isBehind && wasBehind:
			p = z.progress()
		case !isBehind && time.Since(p.at) >= holdTime:
			return p, true
		}
		wasBehind = isBehind
	}
}

// checkRecovery allows three times as long as one copy of the backlog needs in the line's spare
// capacity, plus the time to reconnect.
func (z *twoZones) checkRecovery(backlogBytes float64) {
	spare := (1 - steadyLoad) * z.bytesPerSecond
	ideal := time.Duration(backlogBytes / spare * float64(time.Second))
	limit := 3*ideal + reconnectTime

	before := z.progress()
	after, ok := z.awaitCatchUp(limit)

	crossed := float64(after.crossed - before.crossed)
	delivered := float64(after.delivered - before.delivered)
	z.t.Logf("%.1f MB crossed the line to deliver %.1f MB: %.2f copies", crossed/1e6, delivered/1e6, crossed/delivered)
	if !ok {
		z.t.Fatalf("the far zone is %v behind after %.0f s, want at most %v", z.read(), limit.Seconds(), maxStaleness)
	}
	z.t.Logf("recovered in %.1f s; one copy of the backlog needs %.1f s", after.at.Sub(before.at).Seconds(), ideal.Seconds())
}
