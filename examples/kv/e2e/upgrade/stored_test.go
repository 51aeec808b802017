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

// The current daemon opens everything that a daemon of the previous release has stored: its data
// directory, after an orderly stop or a crash, and its backups. The previous release also restores
// the current daemon's backups.
func TestStoredData(t *testing.T) {
	t.Parallel()
	for _, stop := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(stop.String(), func(t *testing.T) {
			d := newDaemon(t, "a")
			d.flags = []string{"-data", t.TempDir()}
			d.start(previous, nil)
			w := fill(t, d)
			oldBackup := d.backUp()
			d.Stop(stop)

			d.start(current, nil)
			if err := d.checkKeys(w.want); err != nil {
				t.Errorf("from the directory: %v", err)
			}

			restore := func(r release, backup string) {
				d.Stop(syscall.SIGKILL)
				d.flags = []string{"-data", t.TempDir(), "-restore", backup}
				d.start(r, nil)
				if err := d.checkKeys(w.want); err != nil {
					t.Errorf("%s, from the other release's backup: %v", r.name, err)
				}
			}
			restore(current, oldBackup)
			restore(previous, d.backUp())
		})
	}
}

// backUp writes a backup of the daemon to a new file, and returns the file's path.
func (d *daemon) backUp() string {
	d.t.Helper()
	backup, err := d.do("GET", "/v1/backup", "")
	if err != nil {
		d.t.Fatal(err)
	}

	file := filepath.Join(d.t.TempDir(), "backup")
	if err := os.WriteFile(file, backup, 0o600); err != nil {
		d.t.Fatal(err)
	}
	return file
}

// The previous release continues a directory whose logs have grown in steps, and the current daemon
// continues after it. Each of them crashes.
func TestGrownLogs(t *testing.T) {
	t.Parallel()
	d := newDaemon(t, "a")
	d.flags = []string{"-data", t.TempDir()}
	want := map[string]string{}
	for i, r := range []release{current, previous, current} {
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
