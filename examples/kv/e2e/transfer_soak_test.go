//go:build soak && long

package e2e

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// sampleEntry returns entry i of a mix of text, binary data, and values that expire.
func sampleEntry(i int, base time.Time) (key, value string, expires time.Time) {
	key, value = fmt.Sprintf("user/%07d", i), fmt.Sprintf("värde \"%d\"\n", i)
	if i%5 == 0 {
		key += "\xff\x00"
	}
	if i%3 == 0 {
		value = string([]byte{0xc0, byte(i), byte(i >> 8), byte(i >> 16), 0})
	}
	if i%7 == 0 {
		expires = base.Add(time.Duration(i) * time.Minute)
	}
	return key, value, expires
}

// runMeasured runs a command, and returns its peak resident memory in KiB, or 0 without /proc. The
// figure from wait4 is of no use, because it includes the memory of the parent.
func runMeasured(t *testing.T, cmd *exec.Cmd) (peak int) {
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Error(err)
		return 0
	}
	done := make(chan error)
	go func() { done <- cmd.Wait() }()
	pattern := regexp.MustCompile(`VmHWM:\s*(\d+)`)
	for tick := time.Tick(2 * time.Millisecond); ; {
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("%v: %v", cmd.Args[1:], err)
			}
			return peak
		case <-tick:
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
			if m := pattern.FindSubmatch(status); m != nil {
				peak, _ = strconv.Atoi(string(m[1]))
			}
		}
	}
}

// A million keys go through kv export | kv import - unchanged, in bounded memory.
func TestMillionKeysThroughPipe(t *testing.T) {
	for _, n := range []int{1000, 1_000_000} {
		t.Run(strconv.Itoa(n), func(t *testing.T) {
			from := startDaemon(t, "from")
			to := startDaemon(t, "to", "-cluster", "second")
			peer := startDaemon(t, "peer", "-cluster", "second", "-join", to.gossip)
			waitForMembers(t, []*process{to, peer})
			base := time.Now().Add(time.Hour).Truncate(time.Second)
			var batch []byte
			for i := range n {
				key, value, expires := sampleEntry(i, base)
				batch = fmt.Appendf(batch, `{"key_base64":%q,"value":%q`, base64.StdEncoding.EncodeToString([]byte(key)), base64.StdEncoding.EncodeToString([]byte(value)))
				if !expires.IsZero() {
					batch = fmt.Appendf(batch, `,"expires":%q`, expires.Format(time.RFC3339))
				}
				if batch = append(batch, "}\n"...); (i+1)%api.MaxBatch == 0 {
					from.mustDo("POST", "/v1/import", batch)
					batch = batch[:0]
				}
			}

			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			export := exec.CommandContext(t.Context(), binary(t), "export", "-http", from.http)
			load := exec.CommandContext(t.Context(), binary(t), "import", "-http", to.http, "-")
			var printed strings.Builder
			export.Stdout, load.Stdin, load.Stdout = w, r, &printed
			begin, exported := time.Now(), make(chan int)
			go func() {
				peak := runMeasured(t, export)
				w.Close()
				exported <- peak
			}()
			importPeak := runMeasured(t, load)
			r.Close()
			exportPeak := <-exported
			t.Logf("%v; peak RSS of export %d KiB, of import %d KiB", time.Since(begin).Round(time.Millisecond), exportPeak, importPeak)
			if want := fmt.Sprintf("imported keys=%d\n", n); printed.String() != want {
				t.Fatalf("import printed %q, want %q", &printed, want)
			}
			if !proctest.RaceEnabled() && max(exportPeak, importPeak) > 48<<10 {
				t.Error("a command used more than 48 MiB")
			}
			waitForConvergence(t, []*process{to, peer})
			checkSample(t, peer, n, base)
		})
	}
}

// checkSample reads a daemon's keys from its backup, which shares no code with export and import.
func checkSample(t *testing.T, p *process, n int, base time.Time) {
	resp, err := http.Get("http://" + p.http + "/v1/backup")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	node, err := gossip.OpenBackup(t.Context(), bufio.NewReader(resp.Body))
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var keys model.Map[[]byte]
	if err := node.Attach(api.Space, &keys); err != nil || keys.Len() != n {
		t.Fatalf("%s has %d keys, %v; want %d", p.name, keys.Len(), err, n)
	}
	var drift time.Duration
	for i := range n {
		key, value, expires := sampleEntry(i, base)
		got, gotExpires, _ := keys.GetWithExpiry(key)
		// A daemon turns an expiry time into a TTL just before it takes the write's timestamp.
		if drift = max(drift, gotExpires.Sub(expires).Abs()); string(got) != value || drift > 10*time.Second {
			t.Fatalf("%q = %q until %v, want %q until %v", key, got, gotExpires, value, expires)
		}
	}
	t.Logf("expiry times differ by at most %v", drift)
}
