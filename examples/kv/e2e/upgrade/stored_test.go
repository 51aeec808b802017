//go:build system

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// The current daemon opens everything that a daemon of the earlier release has stored: its data
// directory, after an orderly stop or a crash, and its backups. A release without a disk format
// keeps its data in memory, and hands it to a current daemon, which stores it.
func TestStoredData(t *testing.T) { forEachRelease(t, testStoredData) }

func testStoredData(t *testing.T, earlier release) {
	for _, stop := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(stop.String(), func(t *testing.T) {
			d := newDaemon(t, "a")
			d.flags = []string{"-data", t.TempDir()}
			var w *writer
			if earlier.durable {
				d.start(earlier, nil)
				w = fill(t, d)
			} else {
				old := newDaemon(t, "old")
				old.start(earlier, nil)
				w = fill(t, old)
				d.start(current, []string{old.gossip})
				w.daemons = append(w.daemons, d)
				w.converge(t, "the current daemon has the data")
				old.Stop(syscall.SIGTERM)
			}
			backup, err := d.do("GET", "/v1/backup", "")
			if err != nil {
				t.Fatal(err)
			}
			d.Stop(stop)

			d.start(current, nil)
			if err := d.checkKeys(w.want); err != nil {
				t.Errorf("from the directory: %v", err)
			}
			d.Stop(syscall.SIGKILL)

			file := filepath.Join(t.TempDir(), "backup")
			if err := os.WriteFile(file, backup, 0o600); err != nil {
				t.Fatal(err)
			}
			d.flags = []string{"-data", t.TempDir(), "-restore", file}
			d.start(current, nil)
			if err := d.checkKeys(w.want); err != nil {
				t.Errorf("from the backup: %v", err)
			}
		})
	}
}

// An earlier release with a disk format continues a directory whose logs have grown in steps, and
// the current daemon continues after it. Each of them crashes.
func TestGrownLogs(t *testing.T) { forEachRelease(t, testGrownLogs) }

func testGrownLogs(t *testing.T, earlier release) {
	releases := []release{current, current}
	if earlier.durable {
		releases = []release{current, earlier, current}
	}
	d := newDaemon(t, "a")
	d.flags = []string{"-data", t.TempDir()}
	want := map[string]string{}
	for i, r := range releases {
		d.start(r, nil)
		if err := d.checkKeys(want); err != nil {
			t.Errorf("start %d, %s: %v", i, r.name, err)
		}
		for j := range 10 {
			key, value := fmt.Sprint("key-", i, "-", j), strings.Repeat(fmt.Sprint(j), 30_000)
			if _, err := d.do("PUT", "/v1/kv/"+key, value); err != nil {
				t.Fatal(err)
			}
			want[key] = value
		}
		d.Stop(syscall.SIGKILL)
	}
}

// fill writes, overwrites, and deletes keys. It writes enough for a store to take a snapshot.
func fill(t *testing.T, d *daemon) *writer {
	w := &writer{daemons: []*daemon{d}, want: map[string]string{}}
	for i := range 150 {
		key, value := fmt.Sprint("large-", i%5), strings.Repeat(fmt.Sprint(i%10), 500_000)
		if _, err := d.do("PUT", "/v1/kv/"+key+"?ttl=24h", value); err != nil {
			t.Fatal(err)
		}
		w.want[key] = value
	}
	for range 700 {
		w.write()
	}
	return w
}
