package blob

import (
	"context"
	"math/rand/v2"
	"os"
	"time"
)

const (
	// scanPeriod is the shortest time between the starts of two scans, in units of Config.RepairInterval.
	scanPeriod = 60
	// minScanCost is the number of bytes that the scan charges for a small read.
	minScanCost = 64 << 10
)

// A scanner reads all copies slowly, so that damage is repaired while other copies are intact. It does not use
// the copies as readers do, and so does not delay their deletion.
type scanner struct {
	dir  *directory
	rate int64 // bytes per second
}

// run scans until ctx ends.
func (s scanner) run(ctx context.Context, repairInterval time.Duration) {
	for pause(ctx, repairInterval) {
		began, copies := time.Now(), s.dir.list()
		// A node that restarts often still reaches every copy.
		rand.Shuffle(len(copies), func(i, j int) { copies[i], copies[j] = copies[j], copies[i] })
		for _, l := range copies {
			s.scan(ctx, l.ref)
		}
		pause(ctx, (scanPeriod-1)*min(repairInterval, 24*time.Hour)-time.Since(began))
	}
}

// scan checks one copy for as long as it counts as complete.
func (s scanner) scan(ctx context.Context, ref Ref) {
	if ctx.Err() != nil || !s.dir.has(ref) {
		return
	}
	list := make([]byte, ref.listLen())
	buf := make([]byte, ref.chunkLen(0))
	ok := s.read(ctx, ref, list, ref.Size)
	if !ok || refOf(list, ref.Size) != ref {
		s.dir.check(ref, -1)
		return
	}
	for i := 0; i < ref.chunks() && ctx.Err() == nil && s.dir.has(ref); i++ {
		buf = buf[:ref.chunkLen(i)]
		ok = s.read(ctx, ref, buf, offsetOf(i))
		if !ok || !matches(list, i, buf) {
			s.dir.check(ref, i)
		}
	}
}

// read waits for as long as the rate requires, and then fills buf. It reports whether it could.
func (s scanner) read(ctx context.Context, ref Ref, buf []byte, offset int64) bool {
	pause(ctx, time.Duration(max(len(buf), minScanCost))*time.Second/time.Duration(s.rate))
	f, err := os.Open(s.dir.name(ref, dataSuffix))
	if err != nil {
		return false
	}
	defer f.Close()
	n, _ := f.ReadAt(buf, offset)
	return n == len(buf)
}

// check verifies the hash list of a copy, and chunk i unless i is negative. Damage makes the copy stop counting.
func (d *directory) check(ref Ref, i int) {
	f, err := d.open(ref)
	if err != nil {
		return
	}
	defer d.release(f)
	f.checkList()
	if i >= 0 {
		f.readChunk(i, make([]byte, ref.chunkLen(i)))
	}
}

// checkPresence makes the copies whose files have vanished stop counting, and checks those whose files are back.
func (d *directory) checkPresence() {
	copies, present := d.list(), map[string]bool{}
	files, _ := os.ReadDir(d.path) // after an error, the copies are missing
	for _, f := range files {
		present[f.Name()] = true
	}
	for _, l := range copies {
		switch exists := present[l.ref.String()+dataSuffix]; {
		case !exists:
			_ = d.checkExists(l.ref) // it logs the error
		case l.unreadable:
			d.check(l.ref, -1)
		}
	}
}
