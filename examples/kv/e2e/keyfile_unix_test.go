//go:build (long || race) && unix

package e2e

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

var (
	oldKey = strings.Repeat("1a", 16)
	newKey = strings.Repeat("2b", 32)
)

// rewriteAndReload replaces the contents of a file, sends SIGHUP, and waits for a new log line that
// contains logs.
func (p *process) rewriteAndReload(file, keys, logs string) {
	p.t.Helper()
	kvtest.WriteFile(p.t, file, keys)
	seen := strings.Count(p.Stderr.String(), logs)
	p.Signal(syscall.SIGHUP)
	gossiptest.Eventually(p.t, p.name+" logs "+logs, func() error {
		if strings.Count(p.Stderr.String(), logs) == seen {
			return fmt.Errorf("%s", p.Stderr.Tail())
		}
		return nil
	})
}

// writeAndRead writes to each daemon and reads from the next one until ctx is done. It returns the
// keys and values written.
func writeAndRead(ctx context.Context, procs []*process) (map[string]string, error) {
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		all  = make(map[string]string)
		errs error
	)
	for i, p := range procs {
		next := procs[(i+1)%len(procs)]
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				key, value := fmt.Sprintf("busy/%s/%d", p.name, n), fmt.Sprint(n)
				code, body, err := p.do("PUT", "/v1/kv/"+url.PathEscape(key), []byte(value))
				if err == nil && code == 204 {
					code, body, err = next.do("GET", "/v1/kv/first", nil)
				}
				mu.Lock()
				if all[key] = value; err != nil || code/100 != 2 {
					errs = fmt.Errorf("%s and %s: %d %s", p.name, next.name, code, errorOrBody(err, body))
				}
				mu.Unlock()
				time.Sleep(10 * time.Millisecond) // the test is not about load
			}
		})
	}
	wg.Wait()
	return all, errs
}

// Encryption is turned on, the key is rotated, and encryption is turned off, while clients write
// and read.
func TestKeyRotation(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var procs []*process
	var files, join []string
	for _, name := range []string{"a", "b", "c"} {
		file := filepath.Join(dir, name)
		kvtest.WriteFile(t, file, textfile.PlainKey+"\n")
		procs = append(procs, startDaemon(t, name, append(join, "-key-file", file)...))
		files, join = append(files, file), []string{"-join", procs[0].gossip}
	}
	waitForMembers(t, procs)
	procs[0].put("first", "value")
	eventuallyAll(t, "the first value", procs, func(p *process) error { return p.checkValue("first", "value") })

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	type result struct {
		all map[string]string
		err error
	}
	done := make(chan result, 1)
	go func() {
		all, err := writeAndRead(ctx, procs)
		done <- result{all, err}
	}()
	for _, change := range [][2]string{{textfile.PlainKey, oldKey}, {oldKey, newKey}, {newKey, textfile.PlainKey}} {
		from, to := change[0], change[1]
		for step, keys := range []string{from + "," + to, to + "\n" + from + "\n", to} {
			for i, p := range procs {
				p.rewriteAndReload(files[i], keys, fmt.Sprintf("keys=%d encrypts=%t", strings.Count(keys, from)+1, (step == 0 && from != textfile.PlainKey) || (step > 0 && to != textfile.PlainKey)))
			}
			key := fmt.Sprintf("step/%.4s/%d", to, step)
			procs[step].put(key, "arrives")
			eventuallyAll(t, key, procs, func(p *process) error { return p.checkValue(key, "arrives") })
		}
		newcomer := startDaemon(t, "with-"+to[:4], "-key", to, "-join", procs[0].gossip)
		gossiptest.Eventually(t, "a daemon with only the new key catches up", func() error { return newcomer.checkValue("first", "value") })
		newcomer.Stop(syscall.SIGTERM)
	}
	stop()
	wrote := <-done
	if wrote.err != nil {
		t.Error(wrote.err)
	}
	eventuallyAll(t, "all writes", procs, func(p *process) error { return p.checkKeys("busy/", wrote.all) })
	t.Logf("%d writes while the key changed three times", len(wrote.all))
}

// An invalid key file changes nothing, and the log gives the cause without showing a key.
func TestKeyFileRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "key")
	kvtest.WriteFile(t, file, oldKey)
	a := startDaemon(t, "a", "-key-file", file)
	for _, tt := range []struct{ keys, logs string }{
		{"", "no key"},
		{"secret", "not hexadecimal"},
		{newKey + " 2b2b", "key 2: 2 bytes"},
		{newKey + "," + newKey, "key 2 is there twice"},
		{strings.Repeat(" ", textfile.MaxKeyFileSize+1), "more than 65536 bytes"},
	} {
		a.rewriteAndReload(file, tt.keys, tt.logs)
	}
	if logs := a.Stderr.String(); strings.Contains(logs, "secret") || strings.Contains(logs, "2b2b") {
		t.Errorf("the log shows keys:\n%s", logs)
	}
	b := startDaemon(t, "b", "-key", oldKey, "-join", a.gossip)
	waitForMembers(t, []*process{a, b})
}
