//go:build long || race

package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// fakeTerminal records what is drawn on it.
type fakeTerminal struct{ proctest.Buffer }

func (*fakeTerminal) Size() (cols, rows int, err error) { return 80, 24, nil }

const eraseLine = "\r\x1b[1A\x1b[J"

func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		work := func(w io.Writer, d time.Duration) {
			p := startProgress(w, megabytes)
			p.Write(make([]byte, 1_500_000))
			time.Sleep(d)
			p.stop()
			p.stop()
		}
		var short, long fakeTerminal
		var pipe proctest.Buffer
		work(&short, progressDelay/2)
		work(&pipe, time.Minute)
		work(&long, time.Minute)
		if short.String() != "" || pipe.String() != "" {
			t.Errorf("a short command shows %q, and a pipe gets %q; want nothing", &short, &pipe)
		}
		if got := long.String(); !strings.Contains(got, "1.5 MB, 59s") || !strings.HasSuffix(got, eraseLine) {
			t.Errorf("a long command ends with %q, want its progress to be shown and erased", got[max(0, len(got)-100):])
		}
	})
}

// The daemon in this test stalls until the command has shown its progress.
func TestCommandsShowProgress(t *testing.T) {
	t.Parallel()
	backup, file := kvtest.NewBackup(t)
	for _, tt := range []struct{ command, arg, progress, stdout string }{
		{"backup", "-", "backup: received 0.0 MB", string(backup)},
		{"import", file, "import: wrote 0 of 1 keys (0%)", "imported keys=1\n"},
	} {
		t.Run(tt.command, func(t *testing.T) {
			t.Parallel()
			stalled, resume := context.WithCancel(t.Context())
			daemon := newProxy(t)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/v1/backup" {
					http.NewResponseController(w).Flush()
					defer w.Write(backup)
				} else {
					defer daemon.ServeHTTP(w, r)
				}
				if r.URL.Path != "/v1/kv" {
					<-stalled.Done()
				}
			}))
			defer server.Close()
			defer resume()
			var stdout bytes.Buffer
			var screen fakeTerminal
			exited := make(chan int, 1)
			go func() {
				exited <- Run(t.Context(), []string{tt.command, "-http", server.URL, "-timeout", "1h", tt.arg}, nil, &stdout, &screen)
			}()
			gossiptest.Eventually(t, "progress", func() error {
				if !strings.Contains(screen.String(), tt.progress) {
					return fmt.Errorf("the terminal shows %q, want %q", &screen, tt.progress)
				}
				return nil
			})
			resume()
			if code := <-exited; code != 0 || stdout.String() != tt.stdout || !strings.HasSuffix(screen.String(), eraseLine) {
				t.Errorf("got exit %d, %q, and %q on the terminal; want 0, %q, and an erased line", code, &stdout, &screen, tt.stdout)
			}
		})
	}
}
