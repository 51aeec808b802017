//go:build long

package blobs

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

func TestQuick(t *testing.T) {
	var out bytes.Buffer
	dir := t.TempDir()
	if err := Run(t.Context(), []string{"-quick", "-targets", "-runs", "2", "-dir", dir}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`Transfers of 8 MiB`, `HTTPS download +\d`, `blob fetch +\d`, `÷ a download: \d`, `of 3 targets met\n$`} {
		if !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("the output does not match %q:\n%s", want, &out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("ReadDir(-dir) = %v, %v; want no files", left, err)
	}
}

func TestTargets(t *testing.T) {
	r := result{
		download: series{seconds: []float64{1, 2, 9}},
		fetch:    series{seconds: []float64{3, 2.5, 1}, heap: []float64{1, 7, 2}, latencies: []float64{1, 2, 50}},
	}
	var got strings.Builder
	report.PrintTargets(&got, r.targets())
	const want = `short  duration of a fetch, relative to a download: 1.25, want at most 1.20
pass   heap growth of a fetch, mean of both ends: 3.5 MiB, want at most 4.0 MiB
pass   median write during a fetch: 2.00 ms, want at most 5.00 ms
2 of 3 targets met
`
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func TestWatchHeap(t *testing.T) {
	stop := watchHeap()
	held := make([]byte, 16*mib)
	if got := stop(); got < 15*mib {
		t.Errorf("the heap grew by %d bytes, want about %d", got, len(held))
	}
	runtime.KeepAlive(held)
}
